import type { CreationClock } from '../../../core/basics/clock.ts';
import { dateOf } from '../../../core/basics/time.ts';
import type { StageResult } from '../../../core/job/snapshot.ts';
import { hasGeneratedId, type Submission } from '../../../core/job/submission.ts';
import { isUniqueViolation } from '../../sql/database-errors.ts';
import type { SqlDialect } from '../../sql/dialect.ts';
import { newJobRow, snapshotOfNew } from '../../sql/job-row.ts';
import type { Run, Session } from '../../sql/session.ts';
import { chunksOf } from './inserts.ts';

/** The fields that `isSimilar` checks one by one, or that are inserted per job. */
type CheckedApart = 'id' | 'payload' | 'uniqueKey' | 'after' | 'notBefore' | 'trace';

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
} satisfies Record<Exclude<Extract<keyof Submission, string>, CheckedApart>, true>) as Array<keyof Submission>;

/**
 * Fast path for many jobs that differ only in payload and generated id, as in a fan-out or an import. Costs a fraction
 * of the general path (`insertOrGet`).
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
  // Not in the application's transaction, which a duplicate key would abort.
  if (
    session.isTransaction ||
    submissions.length < 2 ||
    !submissions.every(submission => isSimilar(first!, submission))
  ) {
    return null;
  }

  const now = clock.now();
  const firstCreatedAt = clock.nextOf(submissions.length);
  const similar = newJobRow(first!, { now, createdAt: firstCreatedAt }, null);
  const chunks = [...chunksOf(submissions.map(row => ({ row })))].map(chunk => chunk.map(({ row }) => row));
  const insert = async (run: Run) => {
    let inserted = 0;
    for (const chunk of chunks) {
      await run(insertSimilar(session.tables, similar, chunk, firstCreatedAt + inserted));
      inserted += chunk.length;
    }
  };

  try {
    await (chunks.length === 1 ? insert(session.write) : session.atomically(insert));
  } catch (error) {
    if (isUniqueViolation(error)) {
      return null;
    }
    throw error;
  }

  const job = snapshotOfNew(similar);
  return submissions.map(({ id }, index) => {
    const own = { id, nextRunAt: dateOf(now), createdAt: dateOf(firstCreatedAt + index) };
    return Object.freeze({ job: Object.freeze({ ...job, ...own }), created: true, matched: 'none' });
  });
}

function isSimilar(first: Submission, submission: Submission): boolean {
  return (
    hasGeneratedId(submission) &&
    common.every(field => submission[field] === first[field]) &&
    submission.uniqueKey === null &&
    submission.after.length === 0 &&
    submission.notBefore === null &&
    submission.trace?.traceParent === first.trace?.traceParent &&
    submission.trace?.traceState === first.trace?.traceState &&
    submission.trace?.baggage === first.trace?.baggage
  );
}
