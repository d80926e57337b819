import type { Configuration, MikroORM, Options } from '@mikro-orm/core';
import os from 'node:os';
import { databaseOf } from '../../entities/database-of.ts';
import { Jobs, UnsupportedDriverError, type Logger } from '../../index.ts';
import { mysqlDatabaseOf, postgresqlDatabaseOf, sqliteDatabaseOf, type Database } from './database.ts';
import { cliOverrides, findConfiguration, withoutStdout, type OrmSelector } from './configuration.ts';
import { noDatabase, openMysql, openPostgresql, openSqlite } from './open-orm.ts';

const dialects = {
  postgresql: { open: openPostgresql, describe: postgresqlDatabaseOf },
  mysql: { open: openMysql, describe: mysqlDatabaseOf },
  sqlite: { open: openSqlite, describe: sqliteDatabaseOf },
};

export type Dialect = keyof typeof dialects;

/** An open database connection, with the objects that commands use. */
export interface Connected {
  readonly jobs: Jobs;
  readonly orm: MikroORM;
  readonly database: Database;
  readonly dialect: Dialect;
  readonly close: () => Promise<void>;
}

interface ConnectOptions extends OrmSelector {
  /** Whether to open a read-only connection, for a command that changes nothing. */
  readonly isReadOnly: boolean;
  readonly logger: Logger;
}

export type Connect = (connection: ConnectOptions) => Promise<Connected>;

/** Connects to the application's database, with only the library's entities. @throws CliError */
export async function connect(
  { isReadOnly, logger, ...selector }: ConnectOptions,
  folder = process.cwd(),
): Promise<Connected> {
  const configuration = await withoutStdout(() => findConfiguration(selector, folder));
  rejectPglite(configuration);

  const dialect = databaseOf(configuration.getPlatform());
  if (dialect === null) {
    throw noDatabase(new UnsupportedDriverError(configuration.getDriver().constructor.name).message);
  }

  const { open, describe } = dialects[dialect];
  const orm = await open(configuration, optionsOf(configuration, dialect), isReadOnly);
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
    dialect,
    database: await describe(orm, os.hostname()),
    close: () => orm.close(true),
  };
}

/**
 * Refuses PGlite, where a second process on the data directory makes the application lose commits. PGlite doesn't lock
 * that directory, so the CLI can neither detect a running application nor keep one from starting later.
 */
function rejectPglite(configuration: Configuration): void {
  if (configuration.getDriver().getDependencies().includes('@electric-sql/pglite')) {
    throw noDatabase(
      "The CLI doesn't support PGlite: a second process on its data directory makes the application lose commits.\n" +
        'Mount the dashboard in the application instead: createDashboard() of mikro-orm-jobs/dashboard.',
    );
  }
}

function optionsOf(configuration: Configuration, dialect: Dialect): Options {
  if (dialect !== 'sqlite') {
    // This call copies `?schema=` from `clientUrl` into the configuration. Without it, the default schema would win.
    configuration.getDriver().getConnection().getConnectionOptions();
  }

  // `configuration` already includes the `MIKRO_ORM_*` environment variables. Applied again, they would replace the
  // CLI's overrides.
  return { ...configuration.getAll(), ...cliOverrides(), preferEnvVars: false } as Options;
}
