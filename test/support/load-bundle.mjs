import fs from 'node:fs';
import { registerHooks } from 'node:module';
import { pathToFileURL } from 'node:url';

// Redirects each module that `build-bundle.mjs` has bundled to its entry point in the bundle.
const root = new URL('../../', import.meta.url).href;
const bundle = pathToFileURL(process.env.TEST_BUNDLE).href;

registerHooks({
  resolve(specifier, context, nextResolve) {
    const resolved = nextResolve(specifier, context);
    const file = resolved.url.startsWith(root) ? resolved.url.slice(root.length) : '';
    const url = `${bundle}/${file}.mjs`;
    const isBundled = /^(src|node_modules\/kysely)\//.test(file) && fs.existsSync(new URL(url));

    return isBundled ? { url, format: 'module', shortCircuit: true } : resolved;
  },
});
