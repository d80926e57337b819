import type { EntityManager } from '@mikro-orm/core';
import { SchemaMissingError } from '../../core/basics/errors.ts';
import type { Kysely } from '../patches/native-client.ts';
import type { PreparedStatements, SendOptions } from './prepared-statements.ts';
import { isSchemaMissing, withoutData } from '../sql/database-errors.ts';
import type { DatabaseSetup } from '../sql/dialect.ts';
import { withConnection } from './pools/with-connection.ts';
import { sqlDialectOf } from '../sql/sql-dialect-of.ts';
import { runnerOf, type Row, type Run, type Statement } from '../sql/statement.ts';

/** Sends statements in the given transaction, or else on any connection. */
export function runOn(em: EntityManager, transaction: unknown, prepared: PreparedStatements | null): Run {
  return runnerOf(statement =>
    send(statement, prepared, {
      on: transaction as Kysely | undefined,
      sendUnprepared: () => runSql(em, transaction, statement),
    }),
  );
}

/**
 * Sends statements on any connection, and calls `onAcquired` once it is checked out. On MikroORM 6, which checks it out
 * inside the statement, `onAcquired` is called immediately.
 */
export function runWithAcquireHook(
  em: EntityManager,
  onAcquired: () => void,
  prepared: PreparedStatements | null,
): Run {
  return runnerOf(statement =>
    send(statement, prepared, {
      onAcquired,
      sendUnprepared: () => sendWhenAcquired(em, onAcquired, statement),
    }),
  );
}

function send(statement: Statement, prepared: PreparedStatements | null, options: SendOptions): Promise<Row[]> {
  return statement.isPrepared && prepared !== null
    ? withErrorMapping(() => prepared.send(statement, options))
    : options.sendUnprepared();
}

function sendWhenAcquired(em: EntityManager, onAcquired: () => void, statement: Statement): Promise<Row[]> {
  const send = async (connection: unknown) => {
    onAcquired();
    return runSql(em, connection, statement);
  };

  return 'getClient' in em.getConnection('write') ? withConnection(em, send) : send(undefined);
}

/**
 * The SQL driver API common to MikroORM 6 and 7. It bypasses the EntityManager: no flush, subscribers, context
 * resolution or replicas.
 */
interface SqlDriver {
  execute(sql: string, params: readonly unknown[], method: 'all', transaction: unknown): Promise<Row[]>;
  execute(sql: string, params: readonly unknown[], method: 'run', transaction: unknown): Promise<Row>;
}

/**
 * Sends a statement on the library's tables in the given transaction or connection, or on any connection if that is
 * undefined.
 *
 * @throws SchemaMissingError
 */
function runSql(em: EntityManager, transaction: unknown, statement: Statement): Promise<Row[]> {
  const driver = em.getDriver() as unknown as SqlDriver;
  const sender = senders.get(driver) ?? senderOf(em, driver);
  senders.set(driver, sender);

  return sender(transaction, statement);
}

type Sender = (transaction: unknown, statement: Statement) => Promise<Row[]>;

const senders = new WeakMap<SqlDriver, Sender>();

/** See `SqlDialect.inlineValue`. The check uses the statement's own connection, which may be the pool's last. */
function senderOf(em: EntityManager, driver: SqlDriver): Sender {
  const dialect = sqlDialectOf(em);
  const { inlineValue } = dialect;
  if (inlineValue === undefined) {
    return (transaction, statement) => execute(driver, transaction, statement, statement.params);
  }

  let setup: DatabaseSetup | undefined;
  const send: Sender = (transaction, statement) =>
    execute(driver, transaction, statement, statement.params.map(inlineValue));

  return async (transaction, statement) => {
    setup ??= await dialect.setup(runnerOf(check => send(transaction, check)));

    // The driver's errors quote the statement with its values.
    return send(transaction, setup.rewrite?.(statement) ?? statement).catch((error: unknown) => {
      withoutData(error instanceof SchemaMissingError ? error.cause : error);
      throw error;
    });
  };
}

function execute(
  driver: SqlDriver,
  transaction: unknown,
  { sql, isCounted }: Statement,
  params: readonly unknown[],
): Promise<Row[]> {
  const count = async () => {
    const { affectedRows, insertId = 0 } = await driver.execute(sql, params, 'run', transaction);
    return [{ affected_rows: Number(affectedRows), insert_id: Number(insertId) }];
  };

  return withErrorMapping(isCounted ? count : () => driver.execute(sql, params, 'all', transaction));
}

/** @throws SchemaMissingError if a table or column doesn't exist */
export async function withErrorMapping(send: () => Promise<Row[]>): Promise<Row[]> {
  try {
    return withNumbers(await send());
  } catch (error) {
    throw isSchemaMissing(error) ? new SchemaMissingError({ cause: error }) : error;
  }
}

/**
 * Converts BigInts, which the application may have enabled in its driver, to numbers. The library's values fit a number
 * and are serialized to JSON, which has no BigInt.
 */
function withNumbers(rows: Row[]): Row[] {
  // MikroORM 6 doesn't return an array for a statement without a result set.
  for (const row of Array.isArray(rows) ? (rows as Array<Record<string, unknown>>) : []) {
    for (const column in row) {
      if (typeof row[column] === 'bigint') {
        row[column] = Number(row[column]);
      }
    }
  }

  return rows;
}
