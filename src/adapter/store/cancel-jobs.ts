import type { Micros } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { slicesOf } from '../../core/basics/slices.ts';
import {
  cancelJobIdIn,
  cancelRow,
  cancelRows,
  isCancellation,
  type CancelJobOptions,
  type Compensation,
} from '../../core/job/cancel-job.ts';
import { storedFailureOf } from '../../core/job/stored-fields.ts';
import { cancelJobLookup, storedCancelJob } from '../../core/stores/executor-metadata.ts';
import { endedLastAttempts } from '../sql/attempts.ts';
import type { RecordRow } from '../sql/job-patch.ts';
import { hashedKey } from '../sql/job-row.ts';
import { readExecutors } from '../sql/search/queries.ts';
import { sql, type Run, type Selected } from '../sql/statement.ts';
import { readValueOfEach, upsertSteps, type StepKey } from '../sql/steps.ts';
import { queriesPerUnion } from '../sql/syntax.ts';
import type { TransitionDeps } from './store-deps.ts';

type Deps = Pick<TransitionDeps, 'session' | 'dialect'>;

/**
 * Finds the cancel jobs (`onCancel`) of jobs that have begun. A workflow stores the option with its steps. One whose last
 * attempt predates the option follows the active executors, as all do for a role that can't read steps.
 */
export async function declaredCancelJobs(
  deps: Deps,
  run: Run,
  jobs: readonly RecordRow[],
): Promise<Map<RecordRow, CancelJobOptions>> {
  const { session, dialect } = deps;
  const values = await readCancelRows(deps, run, jobs, cancelRows.declared);
  const stored = jobs.map(job => storedCancelJob(values.get(job)));

  const asksExecutors = stored.includes(null) && (await dialect.hasTable(run, session.tables.executor, 'select'));
  const active = readExecutors(session.tables, { onlyActive: true, skipsRunning: true });
  // In MySQL's SERIALIZABLE, the transaction's own read would lock the rows that leases are renewed in.
  const executors = asksExecutors ? ((await run.readCommitted?.(active)) ?? (await run(active))) : [];
  const lookup = cancelJobLookup(executors.map(({ metadata }) => metadata));

  return new Map(
    jobs.flatMap((job, index) => {
      const options = stored[index] ?? lookup(job);
      return options === null ? [] : [[job, options] as const];
    }),
  );
}

/** Records the ids of cancel jobs in their originals' steps. Call it in the transaction that inserts them. */
export async function recordCancelJobs(
  { session: { tables }, dialect }: Deps,
  run: Run,
  inserted: ReadonlyArray<{ readonly original: RecordRow; readonly id: string }>,
  now: Micros,
): Promise<void> {
  if (inserted.length > 0 && (await dialect.hasTable(run, tables.step, 'select'))) {
    const rows = inserted.map(({ original, id }) => {
      return { ...cancelRow(cancelRows.enqueued, id), ...stepKeyOf(original, cancelRows.enqueued) };
    });
    await run(upsertSteps(tables, rows, now));
  }
}

/** The cancel jobs that the cancelled ones among these jobs have had. */
export async function compensationsOf(
  deps: Deps,
  run: Run,
  jobs: readonly RecordRow[],
): Promise<Map<RecordRow, Compensation>> {
  const cancelled = jobs.filter(job => job.state === 'cancelled' && Number(job.attempt_count) > 0);
  const values = await readCancelRows(deps, run, cancelled, cancelRows.enqueued);
  const found = [...values].map(([job, value]) => ({ job, id: cancelJobIdIn(value) ?? '' }));
  if (found.length === 0) {
    return new Map();
  }

  const rows = await deps.dialect.readJobs(run, deps.session.tables, {
    keys: found.map(({ job, id }) => [job.scope_hash, id]),
    columns: sql<RecordRow>`j.id, j.state`,
    // An old snapshot may not have the cancel job yet.
    lock: run.currentRead === undefined ? 'none' : 'wait',
    isFrequent: false,
  });
  return new Map(found.map(({ job, id }) => [job, { id, state: rows.find(row => row.id === id)?.state }]));
}

/** Implements `Store.cancelJobsAmong`. */
export async function cancelJobsAmong({ session, dialect }: Deps, keys: readonly JobKey[]): Promise<JobKey[]> {
  const columns = sql<RecordRow>`j.scope, j.id, j.failure`;
  const read = { keys: keys.map(hashedKey), columns, lock: 'none', isFrequent: false } as const;
  const rows: Array<JobKey & { readonly failure?: unknown }> =
    keys.length === 0 ? [] : await dialect.readJobs(session.read, session.tables, read);

  return rows.filter(row => isCancellation(storedFailureOf(row.failure))).map(({ scope, id }) => ({ scope, id }));
}

/** An application without steps may lack their table, or the privilege to read it. */
async function readCancelRows(
  deps: Deps,
  run: Run,
  jobs: readonly RecordRow[],
  name: string,
): Promise<Map<RecordRow, string>> {
  const values = new Map<RecordRow, string>();
  if (jobs.length === 0 || !(await deps.dialect.hasTable(run, deps.session.tables.step, 'select'))) {
    return values;
  }

  for (const slice of slicesOf(jobs, queriesPerUnion)) {
    for (const { step_index, value } of await readCurrent(deps, run, slice, name)) {
      const job = slice[Number(step_index)]!;
      if (value !== null && !values.has(job)) values.set(job, value);
    }
  }
  return values;
}

/**
 * With an old snapshot, a read is current if it finds each job with the revision that the caller has locked. A locking
 * read is the last resort, because for a job without this row it locks a gap, and so holds up other workflows.
 */
async function readCurrent(deps: Deps, run: Run, jobs: readonly RecordRow[], name: string) {
  const { tables } = deps.session;
  const keys = jobs.map(job => stepKeyOf(job, name));
  const plain = readValueOfEach(tables, keys);
  if (run.currentRead === undefined) {
    return run(plain);
  }

  const isCurrent = ({ step_index, revision }: Selected<typeof plain>) => {
    return revision !== null && Number(revision) === Number(jobs[Number(step_index)]!.revision);
  };
  const committed = await run.readCommitted?.(plain);
  if (committed) {
    return committed.every(isCurrent) ? committed : [...committed, ...(await run(plain))];
  }

  const own = await run(plain);
  return own.every(isCurrent) && (await seesLastAttempts(deps, run, jobs))
    ? own
    : run(readValueOfEach(tables, keys, run.currentRead));
}

/** A transaction that has written a job sees its latest revision even in an old snapshot, but not its latest attempt. */
async function seesLastAttempts(
  { session: { tables }, dialect }: Deps,
  run: Run,
  jobs: readonly RecordRow[],
): Promise<boolean> {
  const mayRead = await dialect.hasTable(run, tables.attempt, 'select');
  return mayRead && (await run(endedLastAttempts(tables, jobs))).length === jobs.length;
}

function stepKeyOf(job: RecordRow, name: string): StepKey {
  return { scopeHash: job.scope_hash, jobId: job.id, jobCreatedAt: Number(job.created_at), name };
}
