import type { PrunePolicy } from '../../core/contracts/operator-actions.ts';
import { finishedStates, isFinished } from '../../core/job/states.ts';
import { resultGraceMs } from '../../core/attempts/executor-options.ts';
import { microsOfMs, type Micros } from '../../core/basics/clock.ts';
import { deleteFinishedJobs } from './delete-finished-jobs.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { isRealKey } from '../../core/job/limit.ts';
import { definedLimits } from '../../core/stores/executor-metadata.ts';
import { sparedJobs, type SparedJobs } from '../../core/stores/limit-keys.ts';
import type { StoredJob } from '../tables/stored-job.ts';

/**
 * Deletes finished jobs past their retention period, earliest finished first. Spares a result that a child or owner may
 * read, the members of an active job's batches, and the jobs that a limit still needs.
 *
 * @returns how many were deleted
 */
export function pruneJobs(database: MemoryDatabase, { finishedBefore, limit }: PrunePolicy, now: Micros): number {
  const spared = sparedIn(database, now);
  const kept = finishedStates
    .flatMap(state => database.jobs.inState(state).filter(job => isOver(job.finishedAt, finishedBefore[state])))
    .filter(job => database.ownersOf(job).every(({ state }) => isFinished(state)))
    .filter(job => job.result === undefined || !hasReader(database, job, now))
    .filter(job => !isSpared(job, spared))
    .sort((a, b) => a.finishedAt! - b.finishedAt!);

  return deleteFinishedJobs(database, kept, limit, now).length;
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
  const isHolder = state === 'interrupted' && spared.orderedNames.includes(name);
  return isRealKey(limitKey) && (isHolder || finishedAt! >= (spared.finishedFrom ?? Infinity));
}

function isOver(finishedAt: Micros | null, before: Micros | null): boolean {
  return before !== null && finishedAt !== null && finishedAt < before;
}
