import fs from 'node:fs';
import path from 'node:path';
import type { OrmSelector } from './orm-selector.ts';
import { importFile } from './import-file.ts';
import { noConfiguration, configurationNotFound } from './configuration-errors.ts';

/**
 * Loads the configuration from the same paths as `npx mikro-orm`, but without `@mikro-orm/cli` and its TypeScript
 * loaders.
 *
 * @throws CliError
 */
export async function loadConfigurationWithoutCli(selector: OrmSelector, folder: string): Promise<object> {
  const paths = selector.config === undefined ? searchPaths(folder) : [selector.config];
  const file = paths.find(candidate => fs.existsSync(path.resolve(folder, candidate)));
  if (file === undefined) {
    throw configurationNotFound(paths, 'To load a TypeScript configuration, install @mikro-orm/cli.');
  }

  const exported = await defaultOf(defaultOf(await importFile(path.resolve(folder, file))));

  return optionsOf(exported, selector.context ?? process.env.MIKRO_ORM_CONTEXT_NAME ?? 'default', file);
}

function searchPaths(folder: string): readonly string[] {
  const { configPaths = [] } = settingsIn(folder);
  const fromEnvironment = process.env.MIKRO_ORM_CLI_CONFIG;
  const defaults = ['dist/', 'build/', 'src/', ''].map(candidate => `./${candidate}mikro-orm.config.js`);

  return [...(fromEnvironment === undefined ? [] : [fromEnvironment]), ...configPaths, ...defaults].filter(
    candidate => !/\.[mc]?ts$/.test(candidate),
  );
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
