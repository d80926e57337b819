import type { Micros } from '../../core/basics/clock.ts';
import { runningJobs } from './running-jobs.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredJob } from '../tables/stored-job.ts';

export function isActive(database: MemoryDatabase, executorId: string): boolean {
  return database.executors.get(executorId)?.state === 'active';
}

/** Declares executors with an expired lease dead (the state `lapsed`). @returns their IDs */
export function lapseExecutors({ executors }: MemoryDatabase, now: Micros): string[] {
  const lapsed = executors
    .all()
    .filter(({ state, leaseUntil }) => state === 'active' && leaseUntil !== null && leaseUntil <= now);
  lapsed.forEach(executor => executors.put(executor.id, { ...executor, state: 'lapsed', leaseUntil: now }));

  return lapsed.map(({ id }) => id);
}

/** The earliest lease expiry of an active executor, unless it is later than `horizon`. */
export function nextLapse({ executors }: MemoryDatabase, horizon: Micros): { readonly nextLapseAt?: Micros } {
  const ends = executors.all().flatMap(({ state, leaseUntil }) => (state === 'active' ? (leaseUntil ?? []) : []));
  const nextLapseAt = Math.min(...ends);

  return nextLapseAt <= horizon ? { nextLapseAt } : {};
}

/**
 * Deletes inactive executors that hold no running job and whose lease ended (or, without one, that started) before
 * `before`.
 *
 * @returns how many were deleted
 */
export function deleteExecutors(database: MemoryDatabase, before: Micros, limit: number): number {
  const gone = database.executors
    .all()
    .filter(({ state, leaseUntil, startedAt }) => state !== 'active' && (leaseUntil ?? startedAt) < before)
    .filter(({ id }) => runningJobs(database, { executorId: id }).length === 0)
    .slice(0, limit);
  gone.forEach(({ id }) => database.executors.delete(id));

  return gone.length;
}

/** Running jobs whose executor has lapsed, has stopped or never registered. */
export function orphanedJobs(database: MemoryDatabase): StoredJob[] {
  return database.jobs.inState('running').filter(job => !isActive(database, job.executorId!));
}
