import { setTimeout as sleep } from 'node:timers/promises';
import { SchemaMissingError } from '../../core/basics/errors.ts';
import { isStaleSnapshot, isTransient } from '../sql/database-errors.ts';
import type { DatabaseSetup } from '../sql/dialect.ts';
import type { Session } from '../sql/session.ts';
import { withShortBusyTimeout } from '../sql/sqlite/with-short-busy-timeout.ts';
import { sql } from '../sql/statement.ts';

/** Each waits 10 ms for the lock. */
const maxTries = 2000;
const pauseMs = 5;

/**
 * Takes SQLite's write lock, as the first statement of a transaction; MikroORM has no `begin immediate`. A transaction that
 * reads first fails at its first write if another process is writing, or has written since. Waits for about 30 s, in short
 * tries that leave the event loop free, and then throws the driver's `SQLITE_BUSY`.
 */
export async function takeWriteLock(
  { write, tables }: Session,
  setup: DatabaseSetup,
  signal: AbortSignal,
): Promise<void> {
  const noChange = sql`delete from ${tables.queue} where 1 = 0`;

  for (let tries = 1; ; tries++) {
    try {
      await withShortBusyTimeout(write, run => run(noChange), { ...setup, hasWaitingCommit: false });
      return;
    } catch (error) {
      // A unit of work that stages nothing and sends nothing works without the library's tables.
      if (error instanceof SchemaMissingError) {
        return;
      }
      // An `afterTransactionStart` subscriber of the application may have read already.
      if (!isTransient(error) || isStaleSnapshot(error) || tries === maxTries) {
        throw error;
      }
    }

    await sleep(pauseMs);
    signal.throwIfAborted();
  }
}
