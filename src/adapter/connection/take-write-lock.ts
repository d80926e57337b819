import { setTimeout as sleep } from 'node:timers/promises';
import { SchemaMissingError } from '../../core/basics/errors.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { isStaleSnapshot, isTransient } from '../sql/database-errors.ts';
import type { DatabaseSetup } from '../sql/dialect.ts';
import type { Session } from '../sql/session.ts';
import { withShortBusyTimeout } from '../sql/sqlite/setup.ts';
import { sql } from '../sql/statement.ts';

/** About 30 s in total: each try waits 10 ms for the lock (`withShortBusyTimeout`), then pauses for `pauseMs`. */
const maxLockTries = 2000;
const pauseMs = 5;
/**
 * Warn after about 5 s. The waiting transaction holds the only connection, so no other statement of this process can
 * run into the lock and report it.
 */
const warnAtTry = 333;

/**
 * Takes SQLite's write lock as the first statement of a transaction, because MikroORM has no `begin immediate`. A
 * transaction that reads first fails at its first write if another process is writing, or has written since. Waits for
 * about 30 s, in short tries that leave the event loop free, and then throws the driver's `SQLITE_BUSY`.
 */
export async function takeWriteLock(
  { write, tables }: Session,
  setup: DatabaseSetup,
  signal: AbortSignal,
  logger: Logger | undefined,
): Promise<void> {
  const noChange = sql`delete from ${tables.queue} where 1 = 0`;

  for (let tries = 1; ; tries++) {
    try {
      await withShortBusyTimeout(write, run => run(noChange), { ...setup, hasWaitingCommit: false });
      return;
    } catch (error) {
      // A `jobs.unitOfWork` call that enqueues no job and sends no message must work without the library's tables.
      if (error instanceof SchemaMissingError) {
        return;
      }
      // An `afterTransactionStart` subscriber of the application may have read already. Its snapshot is then stale if
      // another process has written since, and retrying can't help.
      if (!isTransient(error) || isStaleSnapshot(error) || tries === maxLockTries) {
        throw error;
      }
      if (tries === warnAtTry) {
        logger?.warn(
          { event: 'write_lock_busy', error },
          "another process has held SQLite's write lock for 5 s; all database work of this process waits for it",
        );
      }
    }

    await sleep(pauseMs);
    signal.throwIfAborted();
  }
}
