// Preloaded with `--import`, so that a process imports the library from the folder in BENCH_BUILD.
import { registerHooks } from 'node:module';
import { pathToFileURL } from 'node:url';

const systems = new URL('../systems/', import.meta.url).href;
const build = `${pathToFileURL(process.env.BENCH_BUILD).href}/`;

registerHooks({
  resolve: (specifier, context, next) =>
    next(context.parentURL?.startsWith(systems) ? specifier.replace(/^(\.\.\/)+dist\//, build) : specifier, context),
});
