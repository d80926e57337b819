import type { CreationClock } from '../../../core/basics/clock.ts';
import { compareTexts } from '../../../core/basics/text.ts';
import { dateOf } from '../../../core/basics/time.ts';
import type { StageResult } from '../../../core/job/snapshot.ts';
import { hasGeneratedId, type Submission } from '../../../core/job/submission.ts';
import { isOrdered } from '../../../core/stores/key-order.ts';
import { isUniqueViolation } from '../../sql/database-errors.ts';
import type { SqlDialect } from '../../sql/dialect.ts';
import { newJobRow, snapshotOfNew, type NewJobRow } from '../../sql/job-row.ts';
import type { Session } from '../../sql/session.ts';
import type { Run } from '../../sql/statement.ts';
import { payloadChunksOf } from './inserts.ts';

/** The fields that `isSimilar` checks one by one, or that are inserted per job. */
type CheckedApart = 'id' | 'payload' | 'uniqueKey' | 'dedupe' | 'after' | 'notBefore' | 'trace';

/**
 * The fields that must be equal in all submissions, because every job gets the first one's values. `satisfies` makes
 * the compiler demand that each field of `Submission` is listed here or in `CheckedApart`.
 */
const common = Object.keys({
  scope: true,
  name: true,
  version: true,
  queue: true,
  priority: true,
  maxAttempts: true,
  onInterrupt: true,
  keep: true,
  timeoutMs: true,
  retryPolicy: true,
  lifetimeMs: true,
  metadata: true,
  limitKey: true,
  failureLimitKey: true,
} satisfies Record<Exclude<Extract<keyof Submission, string>, CheckedApart>, true>) as Array<keyof Submission>;

/** Jobs with explicit ids may exist already. In a smaller batch, the fast path saves less than a vain attempt costs. */
const minWithExplicitIds = 100;

/** Rolls back the fast path's transaction. */
const notAllInserted = new Error('some of the similar jobs were not inserted');

/**
 * Fast path for many jobs that differ only in id and payload, as in a fan-out or an import. Costs a fraction of the
 * general path (`insertOrGet`).
 *
 * @returns null, with nothing inserted, if the submissions differ or some already exist
 */
export async function submitSimilar(
  insertSimilar: NonNullable<SqlDialect['insertSimilarJobs']>,
  session: Session,
  submissions: readonly Submission[],
  clock: CreationClock,
): Promise<StageResult[] | null> {
  const [first] = submissions;
  const mayExist = !submissions.every(hasGeneratedId);
  // Not in the application's transaction, which a duplicate key would abort.
  if (
    session.isTransaction ||
    submissions.length < (mayExist ? minWithExplicitIds : 2) ||
    !submissions.every(submission => isSimilar(first!, submission))
  ) {
    return null;
  }

  const jobs = submissions.map(({ id, payload }, position) => ({ id, payload, position }));
  // Insert in the lock order of `insertsOf`, because two batches in opposite orders would deadlock.
  if (mayExist && hasRepeatedId(jobs.sort((a, b) => compareTexts(a.id, b.id)))) {
    return null;
  }

  const similar = newJobRow(first!, { now: clock.now(), createdAt: clock.nextOf(jobs.length) }, null);
  const chunks = [...payloadChunksOf(jobs)];
  const insert = async (run: Run) => {
    for (const chunk of chunks) {
      const rows = await run(insertSimilar(session.tables, similar, chunk, mayExist));
      if (mayExist && Number(rows[0]!.count) !== chunk.length) {
        throw notAllInserted;
      }
    }
  };

  try {
    await (chunks.length === 1 && !mayExist ? insert(session.write) : session.atomically(insert));
  } catch (error) {
    if (error === notAllInserted || isUniqueViolation(error)) {
      return null;
    }
    throw error;
  }

  return resultsOf(submissions, similar);
}

function isSimilar(first: Submission, submission: Submission): boolean {
  return (
    common.every(field => submission[field] === first[field]) &&
    submission.uniqueKey === null &&
    submission.dedupe === undefined &&
    !isOrdered(submission) &&
    submission.after.length === 0 &&
    submission.notBefore === null &&
    submission.trace?.traceParent === first.trace?.traceParent &&
    submission.trace?.traceState === first.trace?.traceState &&
    submission.trace?.baggage === first.trace?.baggage
  );
}

function hasRepeatedId(sorted: ReadonlyArray<{ readonly id: string }>): boolean {
  return sorted.some(({ id }, index) => id === sorted[index + 1]?.id);
}

function resultsOf(submissions: readonly Submission[], similar: NewJobRow): StageResult[] {
  // V8 copies an object much faster if it isn't frozen.
  const template = { ...snapshotOfNew(similar) };

  return submissions.map(({ id }, position) => {
    const job = {
      ...template,
      id,
      nextRunAt: dateOf(similar.next_run_at),
      createdAt: dateOf(similar.created_at + position),
    };
    return Object.freeze({ job: Object.freeze(job), created: true, matched: 'none' });
  });
}
