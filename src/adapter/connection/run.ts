import type { EntityManager } from '@mikro-orm/core';
import { SchemaMissingError } from '../../core/basics/errors.ts';
import type { Kysely, PreparedStatements, SendOptions } from './prepared-statements.ts';
import { isSchemaMissing } from '../sql/database-errors.ts';
import type { Row, Run } from '../sql/session.ts';
import { runnerOf, type Statement } from '../sql/statement.ts';

/** MikroORM 7's connection. Its Kysely client can check out a single connection without a transaction. */
interface Connections {
  ensureConnection(): Promise<void>;
  getClient?(): { connection(): { execute<T>(work: (connection: unknown) => Promise<T>): Promise<T> } };
}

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
      sendUnprepared: () => withConnection(em, onAcquired, connection => runSql(em, connection, statement)),
    }),
  );
}

function send(statement: Statement, prepared: PreparedStatements | null, options: SendOptions): Promise<Row[]> {
  return statement.isPrepared && prepared !== null
    ? withErrorMapping(() => prepared.send(statement, options))
    : options.sendUnprepared();
}

async function withConnection<T>(
  em: EntityManager,
  onAcquired: () => void,
  work: (connection: unknown) => Promise<T>,
): Promise<T> {
  const connections = em.getConnection('write') as unknown as Connections;
  if (connections.getClient === undefined) {
    onAcquired();
    return work(undefined);
  }

  await connections.ensureConnection();
  const builder = connections.getClient().connection();

  return builder.execute(async connection => {
    onAcquired();
    return work(connection);
  });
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
function runSql(em: EntityManager, transaction: unknown, { sql, params, isCounted }: Statement): Promise<Row[]> {
  const driver = em.getDriver() as unknown as SqlDriver;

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
