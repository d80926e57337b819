import type { Configuration, MikroORM, Options } from '@mikro-orm/core';
import os from 'node:os';
import { Jobs, type Logger } from '../../index.ts';
import { postgresqlDatabaseOf, sqliteDatabaseOf, type Database } from './database.ts';
import { findConfiguration, type WhichOrm } from './find-configuration.ts';
import { openOnServer } from './open-on-server.ts';
import { openSqlite } from './open-sqlite.ts';
import { noDatabase } from './opened.ts';
import { ownOptions } from './own-options.ts';
import { withoutStdout } from './with-warnings-kept.ts';

/** An open database connection, with the objects that commands use. */
export interface Connected {
  readonly jobs: Jobs;
  readonly orm: MikroORM;
  readonly database: Database;
  readonly isPostgresql: boolean;
  readonly close: () => Promise<void>;
}

export interface Connection extends WhichOrm {
  /** Read-only commands get a read-only connection. */
  readonly isReadOnly: boolean;
  readonly logger: Logger;
}

export type Connect = (connection: Connection) => Promise<Connected>;

/** Connects to the application's database, with only the library's entities. @throws CliError */
export async function connect(
  { isReadOnly, logger, ...which }: Connection,
  folder = process.cwd(),
): Promise<Connected> {
  const configuration = await withoutStdout(() => findConfiguration(which, folder));
  refusePglite(configuration);

  const isPostgresql = isOnPostgresql(configuration);
  const open = isPostgresql ? openOnServer : openSqlite;
  const orm = await open(configuration, optionsOf(configuration), isReadOnly);
  const jobs = new Jobs({
    orm,
    logger,
    notifications: !isReadOnly,
    preparedStatements: false,
    connectionTimeout: '15s',
  });

  return {
    jobs,
    orm,
    isPostgresql,
    database: isPostgresql ? await postgresqlDatabaseOf(orm, os.hostname()) : sqliteDatabaseOf(orm, os.hostname()),
    close: () => orm.close(true),
  };
}

/** PGlite doesn't lock its data directory, so the CLI can neither detect the application nor keep it from starting later. */
function refusePglite(configuration: Configuration): void {
  if (configuration.getDriver().getDependencies().includes('@electric-sql/pglite')) {
    throw noDatabase(
      "The CLI doesn't support PGlite: a second process on its data directory makes the application lose commits.\n" +
        'Mount the dashboard in the application instead: createDashboard() of mikro-orm-jobs/dashboard.',
    );
  }
}

function isOnPostgresql(configuration: Configuration): boolean {
  return configuration.getPlatform().getDefaultSchemaName() === 'public';
}

function optionsOf(configuration: Configuration): Options {
  if (isOnPostgresql(configuration)) {
    // This call copies `?schema=` from `clientUrl` into the configuration. Without it, the default schema would win.
    configuration.getDriver().getConnection().getConnectionOptions();
  }

  // The environment is merged already, and must not replace the overrides.
  return { ...configuration.getAll(), ...ownOptions(), preferEnvVars: false } as Options;
}
