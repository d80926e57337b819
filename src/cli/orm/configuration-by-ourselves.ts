import fs from 'node:fs';
import path from 'node:path';
import type { WhichOrm } from './find-configuration.ts';
import { importFile } from './import-file.ts';
import { noConfiguration, nothingFound } from './no-configuration.ts';

/**
 * Loads the configuration from the same paths as `npx mikro-orm`, but without `@mikro-orm/cli` and its TypeScript
 * loaders.
 *
 * @throws CliError
 */
export async function configurationByOurselves(which: WhichOrm, folder: string): Promise<object> {
  const places = which.config === undefined ? placesIn(folder) : [which.config];
  const file = places.find(place => fs.existsSync(path.resolve(folder, place)));
  if (file === undefined) {
    throw nothingFound(places, 'To load a TypeScript configuration, install @mikro-orm/cli.');
  }

  const exported = await defaultOf(defaultOf(await importFile(path.resolve(folder, file))));

  return optionsOf(exported, which.context ?? process.env.MIKRO_ORM_CONTEXT_NAME ?? 'default', file);
}

function placesIn(folder: string): readonly string[] {
  const { configPaths = [] } = settingsIn(folder);
  const own = process.env.MIKRO_ORM_CLI_CONFIG;
  const usual = ['dist/', 'build/', 'src/', ''].map(place => `./${place}mikro-orm.config.js`);

  return [...(own === undefined ? [] : [own]), ...configPaths, ...usual].filter(place => !/\.[mc]?ts$/.test(place));
}

/** The `mikro-orm` section of `package.json`. */
function settingsIn(folder: string): { readonly configPaths?: readonly string[] } {
  const file = path.join(folder, 'package.json');
  const manifest = fs.existsSync(file) ? (JSON.parse(fs.readFileSync(file, 'utf8')) as object) : {};

  return (manifest as { readonly 'mikro-orm'?: { readonly configPaths?: readonly string[] } })['mikro-orm'] ?? {};
}

/** Unwraps a default export. An ES module that was compiled to CommonJS has two levels of `default`. */
function defaultOf(module: unknown): unknown {
  return (module as { readonly default?: unknown }).default ?? module;
}

/** A configuration file exports an options object, a function that returns one, or an array of either. */
async function optionsOf(exported: unknown, context: string, file: string): Promise<object> {
  for (const each of Array.isArray(exported) ? (exported as unknown[]) : [exported]) {
    const options = (typeof each === 'function' ? await (each as (context: string) => unknown)(context) : each) as
      { readonly contextName?: string } | undefined;
    const isStatic = typeof each !== 'function';
    if (typeof options === 'object' && (options.contextName ?? (isStatic ? 'default' : context)) === context) {
      return options;
    }
  }

  throw noConfiguration(
    `${file} exports no configuration with contextName '${context}'. Select one with --context NAME.`,
  );
}
