import { MikroORM, type Configuration, type Options } from '@mikro-orm/core';
import { openOrm } from './open-orm.ts';
import type { Reserved } from './read-only-transactions.ts';

type Done = (error?: unknown) => void;

/** A connection of `mysql2` or `mariadb`, as knex passes it to the pool's `afterCreate`. */
interface Client {
  query(sql: string, done: Done): void;
}

const pool = { min: 0, max: 2 };
/** Each server skips the comment that is meant for the other. */
const readOnlyStatements = [
  'set session transaction read only',
  'set session /*!80017 max_execution_time = 10000 */ /*M! max_statement_time = 10 */',
];

/** Connects to MySQL or MariaDB, with read-only connections if requested. @throws CliError */
export function openMysql(configuration: Configuration, options: Options, isReadOnly: boolean): Promise<MikroORM> {
  const setUp = 'initSync' in MikroORM ? withKnex : withKysely;

  return openOrm({ ...options, ...setUp(configuration, isReadOnly ? readOnlyStatements : []) } as Options);
}

/** Options that run the statements on each new connection, after the application's own set-up. */
function withKysely(configuration: Configuration, statements: readonly string[]): object {
  const own = configuration.get('onCreateConnection' as never) as ((connection: unknown) => Promise<void>) | undefined;
  const onCreateConnection = async (connection: Reserved) => {
    await own?.(connection);
    for (const sql of statements) {
      await connection.executeQuery({ sql, parameters: [] });
    }
  };

  return { pool, onCreateConnection };
}

/** The MikroORM 6 equivalent of `withKysely()`. */
function withKnex(configuration: Configuration, statements: readonly string[]): object {
  const { afterCreate: own = (_, done) => done() } = configuration.get('pool') as {
    readonly afterCreate?: (client: Client, done: Done) => void;
  };
  const runAll = (client: Client, [sql, ...later]: readonly string[], done: Done): Done => {
    return error => (error || sql === undefined ? done(error) : client.query(sql, runAll(client, later, done)));
  };

  return {
    pool: { ...pool, afterCreate: (client: Client, done: Done) => own(client, runAll(client, statements, done)) },
  };
}
