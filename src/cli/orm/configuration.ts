import fs from 'node:fs';
import path from 'node:path';
import { MikroORM, type Configuration, type Options } from '@mikro-orm/core';
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';
import { stripVTControlCharacters } from 'node:util';
import { jobEntities } from '../../index.ts';
import { CliError, exitCodes } from '../cli-error.ts';
import { encodingOf } from '../options/read-text.ts';

/** The parts of `@mikro-orm/cli` that are used here. */
interface MikroOrmCli {
  readonly CLIHelper: {
    getConfiguration(context?: string, paths?: readonly string[], options?: object): Promise<Configuration>;
    getConfigPaths(): readonly string[] | Promise<readonly string[]>;
  };
  /** MikroORM 7. Registers the project's TypeScript loader. */
  readonly configure?: () => Promise<unknown>;
  /** MikroORM 6's equivalent of `configure`. */
  readonly CLIConfigurator?: { configure(): unknown };
}

/**
 * Finds the application's configuration the way `npx mikro-orm` does. Without `@mikro-orm/cli`, as in most production
 * images, it searches the same paths for JavaScript files.
 *
 * @throws CliError if there is no configuration, or it can't be loaded
 */
export async function findConfiguration(selector: OrmSelector, folder: string): Promise<Configuration> {
  if (selector.config !== undefined && !fs.existsSync(path.resolve(folder, selector.config))) {
    throw noConfiguration(`Invalid --config "${selector.config}": file not found.`);
  }
  const entry = resolvePackage(folder, '@mikro-orm/cli');
  let cli: MikroOrmCli | null = null;

  try {
    cli = entry === null ? null : await importCli(entry);
    return cli === null
      ? await resolved(await loadConfigurationWithoutCli(selector, folder))
      : await configurationOf(cli, selector, folder);
  } catch (error) {
    checkManifest(folder, selector);
    if (error instanceof CliError) {
      throw error;
    }

    const paths =
      selector.config === undefined
        ? ((await cli?.CLIHelper.getConfigPaths()) ?? searchPaths(folder))
        : [selector.config];
    throw loadFailure(error, firstExisting(paths, folder), folder);
  }
}

/** MikroORM ignores a broken `package.json`, and Node reports it as a failure of the configuration. @throws CliError */
function checkManifest(folder: string, { config }: OrmSelector): void {
  const { configPaths = [] } = settingsIn(folder);
  if (config === undefined && !(Array.isArray(configPaths) && configPaths.every(each => typeof each === 'string'))) {
    throw noConfiguration('`mikro-orm.configPaths` in package.json must be an array of paths.');
  }
}

function firstExisting(paths: readonly string[], folder: string): string | undefined {
  return paths.find(candidate => fs.existsSync(path.resolve(folder, candidate)));
}

/** @param file undefined if the configuration consists of environment variables */
function loadFailure(error: unknown, file: string | undefined, folder: string): CliError {
  // MikroORM colours some messages, and the output would show the escape sequences as text.
  const message = stripVTControlCharacters(error instanceof Error ? error.message : String(error));
  if (file === undefined) {
    return noConfiguration(`Failed to load the MikroORM configuration: ${message}`, error);
  }

  // Without a default export, MikroORM takes the module itself as the options.
  const lacksExport = /Cannot add property extensions|No driver specified/.test(message);
  const advice = lacksExport
    ? "\nThe file's default export must be the options, as in `export default defineConfig({ … })`."
    : error instanceof SyntaxError
      ? '\nThe syntax error is in that file, or in one that it loads.'
      : '';
  const problem = fileProblem(path.resolve(folder, file)) ?? message + advice;

  return noConfiguration(`Failed to load the MikroORM configuration ${file}: ${problem}`, error);
}

/** Names a fault of a whole file, for which a parser's message would mislead. */
function fileProblem(file: string): string | null {
  try {
    const bytes = fs.readFileSync(file);
    if (encodingOf(bytes) !== 'utf-8') {
      return "the file isn't UTF-8 text. Save it as UTF-8.";
    }
    return bytes.toString().trim() === '' ? 'the file is empty.' : null;
  } catch (error) {
    return (error as Error).message;
  }
}

/**
 * Lets `MikroORM.init()` merge the `MIKRO_ORM_*` variables and `.env` into the options, because their precedence
 * differs between MikroORM 6 and 7.
 */
async function resolved(options: object): Promise<Configuration> {
  return (await MikroORM.init({ ...options, ...cliOverrides() } as Options)).config;
}

/** Resolves a package from the application's folder. Returns null if it isn't installed there. */
export function resolvePackage(folder: string, name: string): string | null {
  try {
    return createRequire(path.join(folder, 'package.json')).resolve(name);
  } catch {
    return null;
  }
}

async function importCli(entry: string): Promise<MikroOrmCli> {
  const module = (await importFile(entry)) as MikroOrmCli & { readonly default?: MikroOrmCli };
  return module.CLIHelper === undefined ? module.default! : module;
}

async function configurationOf(
  cli: MikroOrmCli,
  { config, context }: OrmSelector,
  folder: string,
): Promise<Configuration> {
  const { CLIHelper, CLIConfigurator } = cli;
  const paths = config === undefined ? undefined : [config];
  const load = () => CLIHelper.getConfiguration(context, paths, libraryEntities());
  // A monorepo may install `@mikro-orm/cli` in a parent folder. It was resolved from this project, so allow it.
  process.env.MIKRO_ORM_ALLOW_GLOBAL_CLI ??= '1';
  // Capture the warning about a missing TypeScript loader: MikroORM prints it even for projects that need none.
  const warnings = await captureWarnings(async () => (cli.configure ?? CLIConfigurator!.configure)());

  try {
    return await load();
  } catch (error) {
    if (!isNotFound(error)) {
      const file = firstExisting(paths ?? (await CLIHelper.getConfigPaths()), folder);
      throw isAboutTypeScript(error, file)
        ? new Error(`${error.message}\n${warnings}`.trim(), { cause: error })
        : error;
    }
  }

  // Without a loader, MikroORM skips TypeScript files, even if this Node version can run them natively.
  process.env.MIKRO_ORM_CLI_PREFER_TS = canReadTypeScript ? '1' : '0';
  try {
    return await load();
  } catch (error) {
    throw isNotFound(error)
      ? configurationNotFound(
          await CLIHelper.getConfigPaths(),
          byteOrderMarkHint(folder) ?? (canReadTypeScript ? '' : warnings),
        )
      : error;
  }
}

function byteOrderMarkHint(folder: string): string | null {
  const hasPaths = settingsIn(folder).configPaths !== undefined;

  return hasPaths && fs.readFileSync(path.join(folder, 'package.json'), 'utf8').startsWith('\ufeff')
    ? 'package.json begins with a byte order mark, so MikroORM may ignore its `configPaths`. Save it without one.'
    : null;
}

const canReadTypeScript = Boolean((process.features as { readonly typescript?: unknown }).typescript);

/** Whether the error names a TypeScript file, or is a syntax error in one, as from parsing it as JavaScript. */
function isAboutTypeScript(error: unknown, file = ''): error is Error {
  return (
    error instanceof Error &&
    ((error instanceof SyntaxError && /\.[mc]?ts$/.test(file)) || /\.[mc]?ts\b/.test(error.message))
  );
}

function isNotFound(error: unknown): boolean {
  return error instanceof Error && error.message.includes('config file not found');
}

/**
 * Loads the configuration from the same paths as `npx mikro-orm`, but without `@mikro-orm/cli` and its TypeScript
 * loaders.
 *
 * @throws CliError
 */
async function loadConfigurationWithoutCli(selector: OrmSelector, folder: string): Promise<object> {
  const paths = selector.config === undefined ? searchPaths(folder) : [selector.config];
  const file = firstExisting(paths, folder);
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

/** The `mikro-orm` section of `package.json`. @throws CliError */
function settingsIn(folder: string): { readonly configPaths?: readonly string[] } {
  const file = path.join(folder, 'package.json');
  try {
    // `trim()` removes a byte order mark, which Node and npm accept.
    const manifest: unknown = fs.existsSync(file) ? JSON.parse(fs.readFileSync(file, 'utf8').trim()) : {};
    return (manifest as { readonly 'mikro-orm'?: { readonly configPaths?: readonly string[] } })['mikro-orm'] ?? {};
  } catch (error) {
    throw noConfiguration(`Failed to read ${file}: ${fileProblem(file) ?? (error as Error).message}`, error);
  }
}

/** Unwraps a default export. An ES module that was compiled to CommonJS has two levels of `default`. */
function defaultOf(module: unknown): unknown {
  return (module as { readonly default?: unknown }).default ?? module;
}

/** A configuration file exports an options object, a function that returns one, or an array of either. */
async function optionsOf(exported: unknown, context: string, file: string): Promise<object> {
  for (const each of Array.isArray(exported) ? (exported as unknown[]) : [exported]) {
    const options = (typeof each === 'function' ? await (each as (context: string) => unknown)(context) : each) as
      | { readonly contextName?: string }
      | undefined;
    const isStatic = typeof each !== 'function';
    if (typeof options === 'object' && (options.contextName ?? (isStatic ? 'default' : context)) === context) {
      return options;
    }
  }

  throw noConfiguration(
    `${file} exports no configuration with contextName '${context}'. Select one with --context NAME.`,
  );
}

function noConfiguration(message: string, cause?: unknown): CliError {
  return new CliError('NO_CONFIGURATION', exitCodes.unreachable, message, { cause });
}

/** @param paths the paths that were searched */
function configurationNotFound(paths: readonly string[], hint = ''): CliError {
  return noConfiguration(
    `No MikroORM configuration found. Searched for ${paths.join(', ')}.\n` +
      `Run the command in your application's directory, or add --config FILE${hint === '' ? '' : `\n${hint}`}`,
  );
}

/** Imports an application file whose path is known only at run time. */
function importFile(file: string): Promise<unknown> {
  return import(pathToFileURL(file).href);
}

/** Only the library's entities are discovered, however many the application has. */
function libraryEntities() {
  return { entities: [...jobEntities], entitiesTs: [...jobEntities] };
}

/**
 * Overrides of the application's options: none of its entities, hooks or caches, no implicit writes and no console
 * output.
 */
export function cliOverrides(): Partial<Options> {
  return {
    ...libraryEntities(),
    subscribers: [],
    filters: {},
    metadataCache: { enabled: false },
    resultCache: {},
    debug: false,
    // On MikroORM 6, MIKRO_ORM_DEBUG overrides `debug`, and the default logger writes to stdout.
    logger: () => {},
    connect: false,
    ensureDatabase: false,
    preferReadReplicas: false,
    allowGlobalContext: true,
  } as Partial<Options>;
}

/* oxlint-disable no-console -- intercepts the console output of other code */

/** Runs `work`, and returns its `console.warn` output instead of printing it. */
async function captureWarnings(work: () => Promise<unknown>): Promise<string> {
  const { warn } = console;
  const warnings: string[] = [];
  console.warn = (...texts: readonly unknown[]) => void warnings.push(texts.join(' '));

  try {
    await work();
    return warnings.join('\n');
  } finally {
    console.warn = warn;
  }
}

/** Runs application code with `console.log` and `console.info` redirected to stderr. Stdout is for command output. */
export async function withoutStdout<T>(work: () => Promise<T>): Promise<T> {
  const { log, info } = console;
  console.log = console.info = console.error;

  try {
    return await work();
  } finally {
    Object.assign(console, { log, info });
  }
}

/** Selects one of the application's ORM configurations. */
export interface OrmSelector {
  /** The path of the configuration file, from `--config`. */
  readonly config?: string | undefined;
  /** The `contextName` of one of several ORMs. */
  readonly context?: string | undefined;
}
