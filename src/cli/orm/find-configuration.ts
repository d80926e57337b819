import { MikroORM, type Configuration, type Options } from '@mikro-orm/core';
import fs from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { CliError } from '../cli-error.ts';
import { loadConfigurationWithoutCli } from './load-configuration-without-cli.ts';
import { importFile } from './import-file.ts';
import { noConfiguration, configurationNotFound } from './configuration-errors.ts';
import type { OrmSelector } from './orm-selector.ts';
import { libraryEntities, cliOverrides } from './cli-overrides.ts';
import { captureWarnings } from './intercept-console.ts';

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

  try {
    return entry === null
      ? await resolved(await loadConfigurationWithoutCli(selector, folder))
      : await configurationOf(await importCli(entry), selector);
  } catch (error) {
    if (error instanceof CliError) {
      throw error;
    }
    const message = error instanceof Error ? error.message : String(error);
    throw noConfiguration(`Failed to load the MikroORM configuration: ${message}`, error);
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

async function configurationOf(cli: MikroOrmCli, { config, context }: OrmSelector): Promise<Configuration> {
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
      throw isAboutTypeScript(error) ? new Error(`${error.message}\n${warnings}`.trim(), { cause: error }) : error;
    }
  }

  // Without a loader, MikroORM skips TypeScript files, even if this Node version can run them natively.
  process.env.MIKRO_ORM_CLI_PREFER_TS = canReadTypeScript ? '1' : '0';
  try {
    return await load();
  } catch (error) {
    throw isNotFound(error)
      ? configurationNotFound(await CLIHelper.getConfigPaths(), canReadTypeScript ? '' : warnings)
      : error;
  }
}

const canReadTypeScript = Boolean((process.features as { readonly typescript?: unknown }).typescript);

/** Whether the error names a TypeScript file, or is a syntax error, as from parsing TypeScript as JavaScript. */
function isAboutTypeScript(error: unknown): error is Error {
  return error instanceof Error && (error instanceof SyntaxError || /\.[mc]?ts\b/.test(error.message));
}

function isNotFound(error: unknown): boolean {
  return error instanceof Error && error.message.includes('config file not found');
}
