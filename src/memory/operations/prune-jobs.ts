import type { PrunePolicy } from '../../core/contracts/prune-policy.ts';
import { finishedStates, isFinished } from '../../core/job/states.ts';
import type { Micros } from '../../core/basics/time.ts';
import { deleteFinishedJobs } from './delete-finished-jobs.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';

/**
 * Deletes finished jobs past their retention period, earliest finished first. Spares a result that an active child may
 * read.
 *
 * @returns how many were deleted
 */
export function pruneJobs(database: MemoryDatabase, { finishedBefore, limit }: PrunePolicy): number {
  const kept = finishedStates
    .flatMap(state => database.jobs.inState(state).filter(job => isOver(job.finishedAt, finishedBefore[state])))
    .filter(job => job.result === undefined || database.jobs.childrenOf(job).every(({ state }) => isFinished(state)))
    .sort((a, b) => a.finishedAt! - b.finishedAt!);

  return deleteFinishedJobs(database, kept, limit).length;
}

function isOver(finishedAt: Micros | null, before: Micros | null): boolean {
  return before !== null && finishedAt !== null && finishedAt < before;
}
