import { registerHooks } from 'node:module';
import { pathToFileURL } from 'node:url';
import { entries, root } from './pages.ts';

// Samples are outside the repository, and import packages as an application that installed them would.
const here = pathToFileURL(`${root}/`).href;

registerHooks({
  resolve(specifier, context, nextResolve) {
    const ours = entries[specifier];
    if (ours !== undefined) return nextResolve(pathToFileURL(ours).href, context);

    const isOfSample = !specifier.startsWith('.') && context.parentURL?.startsWith(here) === false;
    return nextResolve(specifier, isOfSample ? { ...context, parentURL: import.meta.url } : context);
  },
});
