import { SchemaMissingError } from '../../../core/basics/errors.ts';
import { attemptKey, attemptRowKey, rowKey } from '../job-row.ts';
import type { Row, Session } from '../session.ts';
import { progressReportRow, settlementRow, type AttemptKeyRow } from '../attempt-rows.ts';
import type { AttemptRow, EndedRow, JobKeyRow, MovedRow, ResolvedRow, SqlDialect } from '../dialect.ts';
import { sqliteSearch } from './sqlite-search.ts';
import { insertJob } from '../shared/insert-job.ts';
import { Raw, sql, values, type Statement } from '../statement.ts';
import { claimJobs } from './claim-jobs.ts';
import { claimMessages } from './claim-messages.ts';
import { deleteAttempts } from './delete-attempts.ts';
import { deleteAttemptsOf, deleteFinishedJobs, deleteWaitsFor, deleteWaitsOf } from './delete-finished-jobs.ts';
import { insertJobs } from './insert-jobs.ts';
import { describeTables } from './describe-tables.ts';
import { lockQueues } from './lock-queues.ts';
import { moveRecurring } from './move-recurring.ts';
import { ownedAttempts } from './record-owned.ts';
import { recordInterrupted, recoverJobs } from './recover-jobs.ts';
import { recordCancelled, releaseJobs } from './release-jobs.ts';
import { reportAttemptProgress, reportJobProgress } from './report-progress.ts';
import { resolveJobs } from './resolve-jobs.ts';
import { recordSettled, settleJobs } from './settle-jobs.ts';
import { newestOfKeys } from './newest-of-keys.ts';
import { nextLanes } from './next-lanes.ts';
import { recentReceipts } from './recent-receipts.ts';
import { recordByPlace, settleByPlace } from './settle-by-place.ts';
import { settleMessages } from './settle-messages.ts';
import { startJob } from './start-job.ts';
import { startWithAttempts } from './start-with-attempts.ts';
import { canSetBusyTimeout, withShortBusyTimeout } from './with-short-busy-timeout.ts';

/**
 * SQLite has no data-modifying CTEs, so a state transition is several statements in one transaction. The first is
 * always a write, which takes the write lock.
 */
export const sqliteDialect: SqlDialect = {
  name: 'sqlite',
  // MikroORM 6 warns if an isolation level is set.
  transactionOptions: Object.freeze({}),
  hasOneWriter: true,
  place: new Raw('rowid'),
  search: sqliteSearch,
  setup: async run => {
    const [row] = await run(sql`pragma journal_mode`);
    const isWal = row?.journal_mode === 'wal';
    // No other connection can lock an in-memory database.
    const hasWaitingRead = !isWal && row?.journal_mode !== 'memory';

    return {
      needsTransaction: true,
      hasWaitingCommit: !isWal,
      hasWaitingRead,
      hasBusyTimeout: await canSetBusyTimeout(run),
    };
  },
  locate: (_, tables) => Promise.resolve(tables),
  describeTables,
  hasTable: async (run, table) => {
    try {
      await run(sql`select 1 from ${table} where 1 = 0`);
      return true;
    } catch (error) {
      if (error instanceof SchemaMissingError) return false;
      throw error;
    }
  },
  transaction: withShortBusyTimeout,

  insertJobs: async (run, tables, rows) => {
    const [only] = rows;
    return (await run(rows.length === 1 ? insertJob(tables, only!) : insertJobs(tables, rows))) as JobKeyRow[];
  },

  resolveJobs: async ({ write, tables }, candidates, now) =>
    (await write(resolveJobs(tables, candidates, now))) as ResolvedRow[],
  // Writes are serialized: a settlement sees all committed children, and later children see the settled parent.
  touchParents: () => Promise.resolve(),
  freeJobs: (_, keys) => values(keys),
  lock: sql``,
  lockUnlessLocked: sql``,
  lockQueues: (run, tables, names) => run(lockQueues(tables, names)),
  moveRecurring: (run, tables, moves) => run(moveRecurring(tables, moves)),
  nextLanes,
  recentReceipts,
  claimJobs: (session, claim) => startWithAttempts(session, claimJobs(session.tables, claim)),
  startJob: async (session, start) => (await startWithAttempts(session, startJob(session.tables, start)))[0],

  progress: ({ atomically, tables }, reports) => {
    const rows = reports.map(progressReportRow);

    return atomically(async run => {
      const written = (await run(reportAttemptProgress(tables, rows))) as AttemptRow[];
      if (written.length > 0) {
        await run(reportJobProgress(tables, only(written, rows)));
      }

      return written;
    });
  },

  settle: (session, settlements, now) => {
    const rows = settlements.map(settlementRow);

    return end(session, rows, recordSettled(session.tables, rows, now), some => {
      return settleJobs(session.tables, some, now);
    });
  },

  settleByPlace: ({ atomically, tables }, attempts, now) => {
    const tokenAt = new Map(attempts.places.map((place, index) => [Number(place), attempts.tokens[index]!]));
    const tokenOf = (row: Row) => tokenAt.get(row.place as number)!;

    return atomically(async run => {
      // Results are matched by rowid, which is ambiguous if two attempts have the same one.
      if (tokenAt.size < attempts.tokens.length) {
        return { tokens: [], parents: [] };
      }
      if (attempts.remains === 'everything') {
        await run(recordByPlace(tables, attempts, now));
      }
      const ended = await run(settleByPlace(tables, attempts, now));

      return { tokens: ended.map(tokenOf), parents: ended.filter(row => row.is_parent).map(tokenOf) };
    });
  },

  recover: (session, attempts, how, now) => {
    const rows = attempts.map(attemptKey);

    return end(session, rows, recordInterrupted(session.tables, rows, how, now), some => {
      return recoverJobs(session.tables, some, how, now);
    });
  },

  release: ({ atomically, tables }, attempts, now) => {
    const rows = attempts.map(attemptKey);

    return atomically(async run => {
      const cancelled = new Set(((await run(recordCancelled(tables, rows, now))) as AttemptRow[]).map(attemptRowKey));
      const owned = (await run(ownedAttempts(tables, rows))) as AttemptRow[];
      const undone = owned.filter(row => !cancelled.has(attemptRowKey(row)));
      if (undone.length > 0) {
        await run(deleteAttempts(tables, undone));
      }

      return owned.length === 0 ? [] : moved(owned, await run(releaseJobs(tables, owned, now)));
    });
  },

  newestOfKeys: ({ write, tables }, keys) => write(newestOfKeys(tables, keys)),
  claimMessages: ({ write, tables }, claim) => write(claimMessages(tables, claim)),
  settleMessages: ({ write, tables }, token, rows) => write(settleMessages(tables, token, rows)),
  deleteFinished: ({ atomically, tables }, doomed) => {
    return atomically(async run => {
      const deleted = (await run(deleteFinishedJobs(tables, doomed))) as MovedRow[];
      if (deleted.length > 0) {
        await run(deleteAttemptsOf(tables, deleted));
        await run(deleteWaitsOf(tables, deleted));
        await run(
          deleteWaitsFor(
            tables,
            deleted.filter(({ state }) => state === 'succeeded'),
          ),
        );
      }

      return deleted;
    });
  },
};

/** Ends the attempts that still own their jobs, then updates those jobs, in one transaction. */
function end<R extends AttemptKeyRow>(
  { atomically }: Session,
  rows: readonly R[],
  recordAttempts: Statement,
  endJobs: (rows: readonly R[]) => Statement,
): Promise<EndedRow[]> {
  return atomically(async run => {
    const recorded = (await run(recordAttempts)) as AttemptRow[];
    return recorded.length === 0 ? [] : moved(recorded, await run(endJobs(only(recorded, rows))));
  });
}

/** Filters `rows` to the attempts in `written`. */
function only<R extends AttemptKeyRow>(written: readonly AttemptRow[], rows: readonly R[]): readonly R[] {
  if (written.length === rows.length) {
    return rows;
  }

  const keys = new Set(written.map(attemptRowKey));
  return rows.filter(row => keys.has(attemptRowKey(row)));
}

/** Adds each job's new state to the one attempt that owned it. */
function moved(attempts: readonly AttemptRow[], jobs: readonly Row[]): EndedRow[] {
  const jobOf = new Map((jobs as JobKeyRow[]).map(row => [rowKey(row), row as EndedRow]));
  return attempts.map(attempt => {
    const { state, is_parent } = jobOf.get(rowKey(attempt))!;
    return { ...attempt, state, is_parent };
  });
}
