// Preloaded with `--import`, so that a process imports MikroORM 6 from the compatibility tests' installation.
import { registerHooks } from 'node:module';
import { fileURLToPath } from 'node:url';

const parentURL = new URL('../../test/compat/mikro-orm-6/package.json', import.meta.url).href;

// MikroORM 6 compares its version with that of the packages which the working directory's package.json names.
process.chdir(fileURLToPath(new URL('.', parentURL)));

registerHooks({
  resolve: (specifier, context, next) =>
    next(specifier, specifier.startsWith('@mikro-orm/') ? { ...context, parentURL } : context),
});
