import type { Micros } from '../../core/basics/clock.ts';
import type { AttemptRef } from '../../core/contracts/attempt.ts';
import type { RunningFilter } from '../../core/contracts/job-store.ts';
import type { SharedPrunePolicy } from '../../core/contracts/store.ts';
import type { AttemptFate } from '../../core/rules/attempt-status.ts';
import { attemptKeyOf } from '../tables/table.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredAttempt, StoredExecutor, StoredJob } from '../tables/rows.ts';

/**
 * The running jobs, optionally of one executor. `unleased` keeps only those whose executor has no lease or never
 * registered.
 */
export function runningJobs(
  database: MemoryDatabase,
  { executorId, unleased = false }: Omit<RunningFilter, 'limit'>,
): StoredJob[] {
  const hasLease = (id: string) => (database.executors.get(id)?.leaseUntil ?? null) !== null;

  return database.jobs
    .inState('running')
    .filter(job => executorId === undefined || job.executorId === executorId)
    .filter(job => !unleased || !hasLease(job.executorId!));
}

export function attemptStatusOf(database: MemoryDatabase, ref: AttemptRef): AttemptFate {
  const job = database.jobs.get(ref);

  return {
    attempt: attemptOf(database, ref) ?? null,
    job: job === undefined ? null : { ...job, isCancelRequested: job.cancelRequestedAt !== null },
  };
}

/** The stored attempt with the number and fencing token of `ref`, running or not. */
export function attemptOf(database: MemoryDatabase, ref: AttemptRef): StoredAttempt | undefined {
  const attempt = database.attempts.get(attemptKeyOf(ref));
  return attempt?.token === ref.token ? attempt : undefined;
}

/** @returns false if the attempt isn't stored */
export function replaceLog(database: MemoryDatabase, ref: AttemptRef, log: string): boolean {
  const attempt = attemptOf(database, ref);
  if (attempt !== undefined) database.attempts.put(attemptKeyOf(ref), { ...attempt, log });

  return attempt !== undefined;
}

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
export function deleteExecutors(
  database: MemoryDatabase,
  { executorsBefore, limit, keptExecutors = [] }: SharedPrunePolicy,
): number {
  const gone = database.executors
    .all()
    .filter(each => !isRecentExecutor(each, executorsBefore) && !keptExecutors.includes(each.id))
    .filter(({ id }) => runningJobs(database, { executorId: id }).length === 0)
    .slice(0, limit);
  gone.forEach(({ id }) => database.executors.delete(id));

  return gone.length;
}

export function isRecentExecutor({ state, leaseUntil, startedAt }: StoredExecutor, from: Micros): boolean {
  return state === 'active' || (leaseUntil ?? startedAt) >= from;
}

/** Running jobs whose executor has lapsed, has stopped or never registered. */
export function orphanedJobs(database: MemoryDatabase): StoredJob[] {
  return database.jobs.inState('running').filter(job => !isActive(database, job.executorId!));
}
