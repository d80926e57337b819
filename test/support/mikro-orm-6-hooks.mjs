import { registerHooks } from 'node:module';

// Child processes have no moduleNameMapper, so this redirects @mikro-orm/* to the second install, like
// jest.v6.config.mjs.
const parentURL = new URL('../compat/mikro-orm-6/package.json', import.meta.url).href;

registerHooks({
  resolve(specifier, context, nextResolve) {
    return nextResolve(specifier, specifier.startsWith('@mikro-orm/') ? { ...context, parentURL } : context);
  },
});
