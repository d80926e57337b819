import { registerHooks } from 'node:module';

// Child processes have no moduleNameMapper, so this redirects @mikro-orm/* to an installation in test/compat, like
// `withMikroOrm` in jest.config.mjs.
const parentURL = new URL(`../compat/${process.env.TEST_COMPAT ?? 'mikro-orm-6'}/package.json`, import.meta.url).href;

registerHooks({
  resolve(specifier, context, nextResolve) {
    return nextResolve(specifier, specifier.startsWith('@mikro-orm/') ? { ...context, parentURL } : context);
  },
});
