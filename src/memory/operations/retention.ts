import { resultGraceMs } from '../../core/attempts/executor-options.ts';
import { microsOfMs, type Micros } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { DoneBy } from '../../core/contracts/audit-queries.ts';
import type { Conditional } from '../../core/contracts/operator-actions.ts';
import type { SharedPrunePolicy } from '../../core/contracts/store.ts';
import { isRealKey } from '../../core/job/limit.ts';
import { finishedStates, isFinished, type FinishedState } from '../../core/job/states.ts';
import { noteOf } from '../../core/rules/audit-note.ts';
import { definedLimits } from '../../core/rules/executor-metadata.ts';
import { sparedJobs, type SparedJobs } from '../../core/rules/limit-keys.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredJob } from '../tables/rows.ts';
import { matcherOf } from './search.ts';
import { wakeOwnersOf } from './continuations.ts';

/**
 * Deletes finished jobs past their retention period, earliest finished first. Spares a result that a child or owner may
 * read, the members of an active job's batches, and the jobs that a limit still needs.
 *
 * @returns how many were deleted
 */
export function pruneJobs(database: MemoryDatabase, policy: SharedPrunePolicy, now: Micros): number {
  const { finishedBefore, exceptions = [], limit } = policy;
  const hasExpired = ({ name, finishedAt }: StoredJob, state: FinishedState) => {
    const own = exceptions.filter(each => each.state === state && each.names.includes(name));
    return own.length === 0
      ? isOver(finishedAt, finishedBefore[state])
      : own.some(({ from = 0, before }) => finishedAt! >= from && isOver(finishedAt, before));
  };
  const spared = sparedIn(database, now);
  const kept = finishedStates
    .flatMap(state => database.jobs.inState(state).filter(job => hasExpired(job, state)))
    .filter(job => database.ownersOf(job).every(({ state }) => isFinished(state)))
    .filter(job => job.result === undefined || !hasReader(database, job, now))
    .filter(job => !isNeededForRetry(database, job))
    .filter(job => !isSpared(job, spared))
    .sort((a, b) => a.finishedAt! - b.finishedAt!);

  return deleteFinishedJobs(database, kept, limit, now).length;
}

/** An owner's retry counts its failed members, and a failed job's retry brings back its cancelled descendants. */
function isNeededForRetry(database: MemoryDatabase, job: StoredJob): boolean {
  if (job.failureReason === 'cancelled_by_parent') {
    const parents = job.after.map(id => database.jobs.get({ scope: job.scope, id }));
    return parents.some(parent => parent?.state === 'failed' || parent?.failureReason === 'cancelled_by_parent');
  }

  const isFailure = job.state === 'failed' || job.state === 'interrupted';
  return isFailure && database.ownersOf(job).some(({ state }) => state !== 'succeeded');
}

function hasReader(database: MemoryDatabase, job: StoredJob, now: Micros): boolean {
  return [...database.jobs.childrenOf(job), ...database.ownersOf(job)].some(({ state, finishedAt }) => {
    return state !== 'succeeded' && !isOver(finishedAt, now - microsOfMs(resultGraceMs));
  });
}

function sparedIn({ executors, limitKeys }: MemoryDatabase, now: Micros): SparedJobs {
  const defined = executors.all().flatMap(({ metadata }) => definedLimits([metadata]));
  const overriddenMs = limitKeys.all().reduce((ms, { rate }) => Math.max(ms, rate?.perMs ?? 0), 0);

  return sparedJobs(defined, overriddenMs, now);
}

function isSpared({ limitKey, name, state, finishedAt }: StoredJob, spared: SparedJobs): boolean {
  const isHolder = state === 'interrupted' && !spared.unorderedNames.includes(name);
  return isRealKey(limitKey) && (isHolder || finishedAt! >= (spared.finishedFrom ?? Infinity));
}

function isOver(finishedAt: Micros | null, before: Micros | null): boolean {
  return before !== null && finishedAt !== null && finishedAt < before;
}

export type PurgeBy = DoneBy & Conditional;

/** Deletes the given jobs that are in one of the states and match `onlyIf`, and returns how many it deleted. */
export function purgeJobs(
  database: MemoryDatabase,
  keys: readonly JobKey[],
  states: readonly FinishedState[],
  by: PurgeBy,
  now: Micros,
): number {
  const jobs = [...new Set(keys.map(key => database.jobs.get(key)))].filter(job => job !== undefined);
  const matching = jobs.filter(matcherOf(database, { states })).filter(matcherOf(database, by.onlyIf ?? {}));

  const deleted = deleteFinishedJobs(database, matching, Infinity, now);
  deleted.forEach(job => database.audit.note(by, noteOf('purge', job, 'deleted'), now));
  return deleted.length;
}

/**
 * Deletes up to `limit` finished jobs with their attempts, except those that an awaiting job depends on. A succeeded
 * job is removed from its children's dependencies and from its batches; any other job remains there as a missing
 * parent or member, which counts as cancelled.
 *
 * @returns the deleted jobs
 */
function deleteFinishedJobs(
  database: MemoryDatabase,
  jobs: readonly StoredJob[],
  limit: number,
  now: Micros,
): readonly StoredJob[] {
  const deletable = jobs
    .filter(job => database.jobs.childrenOf(job).every(child => child.state !== 'awaiting'))
    .slice(0, limit);

  for (const job of deletable) {
    if (job.state === 'succeeded') {
      database.jobs.release(job);
      database.members.batchesOf(job).forEach(batchId => database.members.delete(batchId, job));
    }
    database.deleteJob(job);
    wakeOwnersOf(database, job, now);
  }

  return deletable;
}
