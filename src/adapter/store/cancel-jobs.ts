import type { Micros } from '../../core/basics/clock.ts';
import { SchemaMissingError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { slicesOf } from '../../core/basics/slices.ts';
import type { Canceller } from '../../core/job/calling-attempt.ts';
import {
  cancelJobIdIn,
  cancellingMark,
  cancelRow,
  cancelRows,
  isCancellation,
  type CancelJobOptions,
  type Compensation,
} from '../../core/job/cancel-job.ts';
import { storedFailureOf } from '../../core/job/stored-fields.ts';
import { cancelJobLookup, storedCancelJob } from '../../core/rules/executor-metadata.ts';
import { cancelsBegunJob } from '../../core/transitions/executor-transitions.ts';
import type { Transition } from '../../core/transitions/transition.ts';
import {
  endedLastAttempts,
  firstBatches,
  readColumns,
  revisions,
  stepValues,
  storedFailures,
  type FoundValue,
} from '../sql/cancel-jobs.ts';
import { readExecutorMetadata } from '../sql/executors.ts';
import type { RecordRow } from '../sql/job-patch.ts';
import { hashedKey, rowKey, rowKeyOf } from '../sql/job-row.ts';
import { readExecutors } from '../sql/search/queries.ts';
import { sql, type Raw, type Run, type Statement } from '../sql/statement.ts';
import { upsertSteps, type StepKey } from '../sql/steps.ts';
import { queriesPerUnion } from '../sql/syntax.ts';
import type { TransitionDeps } from './store-deps.ts';

type Deps = Pick<TransitionDeps, 'session' | 'dialect'>;

/**
 * Finds the cancel jobs (`onCancel`) of jobs that have begun. A workflow stores the option with its steps. One whose last
 * attempt predates the option follows the active executors, as all do for an executor that can't read steps.
 */
export async function declaredCancelJobs(
  deps: Deps,
  run: Run,
  jobs: readonly RecordRow[],
): Promise<Map<RecordRow, CancelJobOptions>> {
  const values = await readCancelRows(deps, run, jobs, cancelRows.declared);
  const stored = jobs.map(job => storedCancelJob(values?.get(job)));

  const executors = stored.includes(null) ? await metadataOfActiveExecutors(deps, run) : [];
  for (const id of new Set(values === null ? jobs.flatMap(job => job.executor_id ?? []) : [])) {
    // The executor that ran the job may have died.
    executors.push((await run(readExecutorMetadata(deps.session.tables, id)))[0]?.metadata);
  }
  const lookup = cancelJobLookup(executors);

  return new Map(
    jobs.flatMap((job, index) => {
      const options = stored[index] ?? lookup(job);
      return options === null ? [] : [[job, options] as const];
    }),
  );
}

async function metadataOfActiveExecutors({ session: { tables }, dialect }: Deps, run: Run): Promise<unknown[]> {
  if (!(await dialect.hasTable(run, tables.executor, 'select', readColumns.executor))) {
    return [];
  }

  const active = readExecutors(tables, { onlyActive: true, skipsRunning: true });
  // In MySQL's SERIALIZABLE, the transaction's own read would lock the rows that leases are renewed in.
  return ((await run.readCommitted?.(active)) ?? (await run(active))).map(({ metadata }) => metadata);
}

/**
 * Those of the jobs that these transitions cancel, and that have a batch. With a `canceller`, that includes
 * running jobs, because their settlement won't know it.
 *
 * @throws SchemaMissingError for an operator's cancel that can't see whether a job has members or `onCancel`
 */
export async function cancelledOwners(
  deps: Deps,
  run: Run,
  transitions: ReadonlyArray<Transition<unknown> & { readonly row: RecordRow }>,
  canceller: Canceller | undefined,
): Promise<RecordRow[]> {
  const { tables } = deps.session;
  const cancels = transitions.filter(each => cancelsBegunJob(Number(each.row.attempt_count), each));
  const requests = transitions.filter(({ row, job }) => canceller && row.state === 'running' && job?.cancelRequestedAt);
  const jobs = [...cancels, ...requests].map(({ row }) => row);
  if (jobs.length > 0 && (await mayReadSteps(deps, run))) {
    return [...valuesByJob(jobs, await readCurrent(deps, run, jobs, lock => firstBatches(tables, jobs, lock))).keys()];
  }

  // An executor without workflows needs no privileges on steps, and must still settle and recover jobs.
  if (cancels.some(({ job }) => job!.cancelRequestedAt) && (await deps.dialect.mayHideRows?.(run, tables.step))) {
    throw new SchemaMissingError({ grants: [`select, insert, update on ${tables.step.sql}`] });
  }
  return [];
}

/** Writes the `cancellingMark`. Call it in the transaction that cancels the owners. */
export async function markOwners(deps: Deps, run: Run, owners: readonly RecordRow[], now: Micros): Promise<void> {
  for (const some of slicesOf(owners, queriesPerUnion)) {
    const rows = some.map(owner => ({ ...cancellingMark, ...stepKeyOf(owner, cancellingMark.name) }));
    await run(upsertSteps(deps.session.tables, rows, now, ['total', 'batch_id']));
  }
}

/** Writes the row `cancelRows.cancelled`. Without a `canceller`, it keeps that of the cancel request. */
export async function recordCancels(
  deps: Deps,
  run: Run,
  jobs: readonly RecordRow[],
  canceller: Canceller | undefined,
  now: Micros,
): Promise<void> {
  const row = cancelRow(cancelRows.cancelled, canceller ?? null);
  for (const some of (await mayReadSteps(deps, run)) ? slicesOf(jobs, queriesPerUnion) : []) {
    const rows = some.map(job => ({ ...row, ...stepKeyOf(job, row.name) }));
    await run(upsertSteps(deps.session.tables, rows, now, [canceller ? 'value' : 'total']));
  }
}

/** Records the ids of cancel jobs in their originals' steps. Call it in the transaction that inserts them. */
export async function recordCancelJobs(
  deps: Deps,
  run: Run,
  inserted: ReadonlyArray<{ readonly original: RecordRow; readonly id: string }>,
  now: Micros,
): Promise<void> {
  if (inserted.length > 0 && (await mayReadSteps(deps, run))) {
    const rows = inserted.map(({ original, id }) => {
      return { ...cancelRow(cancelRows.enqueued, id), ...stepKeyOf(original, cancelRows.enqueued) };
    });
    await run(upsertSteps(deps.session.tables, rows, now));
  }
}

/** The cancel jobs that the cancelled ones among these jobs have had. */
export async function compensationsOf(
  deps: Deps,
  run: Run,
  jobs: readonly RecordRow[],
): Promise<Map<RecordRow, Compensation>> {
  const cancelled = jobs.filter(job => job.state === 'cancelled' && Number(job.attempt_count) > 0);
  const values = cancelled.length === 0 ? null : await readCancelRows(deps, run, cancelled, cancelRows.enqueued);
  const found = [...(values ?? [])].map(([job, value]) => ({ job, id: cancelJobIdIn(value) ?? '' }));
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
export async function cancelJobsAmong(
  { session }: Deps,
  keys: readonly JobKey[],
  orFailureJobs: boolean,
): Promise<JobKey[]> {
  const rows = keys.length === 0 ? [] : await session.read(storedFailures(session.tables, keys.map(hashedKey)));
  const found = new Set(
    rows.filter(({ value }) => orFailureJobs || isCancellation(storedFailureOf(value))).map(rowKey),
  );

  return found.size === 0 ? [] : keys.filter(key => found.has(rowKeyOf(key)));
}

/** Returns null if the steps can't be read. */
async function readCancelRows(
  deps: Deps,
  run: Run,
  jobs: readonly RecordRow[],
  name: string,
): Promise<Map<RecordRow, string> | null> {
  const read = (lock?: Raw) => stepValues(deps.session.tables, jobs, name, lock);
  return (await mayReadSteps(deps, run)) ? valuesByJob(jobs, await readCurrent(deps, run, jobs, read)) : null;
}

/** The first value that was found for each job. */
function valuesByJob(jobs: readonly RecordRow[], found: readonly FoundValue[]): Map<RecordRow, string> {
  const values = new Map(found.toReversed().map(row => [rowKey(row), row.value]));
  const having = values.size === 0 ? [] : jobs.filter(job => values.has(rowKey(job)));

  return new Map(having.map(job => [job, values.get(rowKey(job))!]));
}

/** An application without steps may lack their table, or the privilege to read it. */
function mayReadSteps({ session, dialect }: Deps, run: Run): Promise<boolean> {
  return dialect.hasTable(run, session.tables.step, 'select', readColumns.step);
}

/**
 * With an old snapshot, the caller has locked the jobs, so a reader that sees their revisions also sees their steps. A
 * locking read is the last resort, because for a job without this row it locks a gap, and so holds up other workflows.
 */
async function readCurrent(
  deps: Deps,
  run: Run,
  jobs: readonly RecordRow[],
  read: (lock?: Raw) => Statement<FoundValue>,
) {
  const { tables } = deps.session;
  const plain = read();
  if (run.currentRead === undefined) {
    return run(plain);
  }

  const committed = await run.readCommitted?.(plain);
  if (committed) {
    const seen = await run.readCommitted!(revisions(tables, jobs));
    return hasRevisions(jobs, seen ?? []) ? committed : [...committed, ...(await run(plain))];
  }

  return run((await isSnapshotCurrent(deps, run, jobs)) ? plain : read(run.currentRead));
}

/** A transaction that has written a job sees its latest revision even in an old snapshot, but not its latest attempt. */
async function isSnapshotCurrent(
  { session: { tables }, dialect }: Deps,
  run: Run,
  jobs: readonly RecordRow[],
): Promise<boolean> {
  return (
    hasRevisions(jobs, await run(revisions(tables, jobs))) &&
    (await dialect.hasTable(run, tables.attempt, 'select', readColumns.attempt)) &&
    (await run(endedLastAttempts(tables, jobs))).length === jobs.length
  );
}

function hasRevisions(jobs: readonly RecordRow[], seen: readonly FoundValue[]): boolean {
  const byJob = valuesByJob(jobs, seen);
  return jobs.every(job => Number(byJob.get(job)) === Number(job.revision));
}

function stepKeyOf(job: RecordRow, name: string): StepKey {
  return { scopeHash: job.scope_hash, jobId: job.id, jobCreatedAt: Number(job.created_at), name };
}
