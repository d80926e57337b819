import { setTimeout as sleep } from 'node:timers/promises';

/** A transaction or savepoint of Kysely (MikroORM 7) or knex (MikroORM 6). */
interface Transaction {
  /** Kysely: the nesting depth. MikroORM names its savepoints after it. */
  readonly index?: number;
  /** knex */
  readonly parentTransaction?: Transaction;
  /** knex: the connection has the name of the innermost savepoint. */
  readonly client?: { acquireConnection(): Promise<{ readonly __knexTxId: string }> };
}

const maxWaitMs = 60_000;
const pauseMs = 50;

/**
 * Takes SQLite's write lock for a migration's transaction. The migrator has read its own table by then, and SQLite refuses a
 * write after a read at once while another process writes, without waiting for `busy_timeout`. A refused transaction has
 * written nothing yet, so it can be restarted without loss.
 *
 * @param table any table that exists, quoted
 */
export async function waitForWriteLock(
  execute: (sql: string) => Promise<unknown>,
  transaction: Transaction,
  table: string,
): Promise<void> {
  const savepoints = await savepointsOf(transaction);
  const deadline = performance.now() + maxWaitMs;

  for (;;) {
    try {
      await execute(`delete from ${table} where 1 = 0`);
      return;
    } catch (error) {
      if (!isBusy(error) || savepoints === null || performance.now() > deadline) {
        throw error;
      }
    }

    for (const sql of ['rollback', 'begin', ...savepoints!.map(name => `savepoint ${name}`)]) {
      await execute(sql);
    }
    await sleep(pauseMs);
  }
}

function isBusy(error: unknown): boolean {
  return String((error as { code?: unknown } | null)?.code).startsWith('SQLITE_BUSY');
}

/** Their names, outermost first; null where knex doesn't reveal them all. */
async function savepointsOf({ index = 0, parentTransaction, client }: Transaction): Promise<string[] | null> {
  if (parentTransaction === undefined) {
    return Array.from({ length: index }, (_, depth) => `trx${depth + 1}`);
  }

  return parentTransaction.parentTransaction === undefined ? [(await client!.acquireConnection()).__knexTxId] : null;
}
