import type { Attempt } from '../../core/contracts/attempt.ts';
import type { ClaimRequest } from '../../core/contracts/job-store.ts';
import type { PollAnswer, QueueClaimRequest } from '../../core/contracts/store.ts';
import { isAtMost, isCrash, suspicionOf } from '../../core/stores/suspicion.ts';
import type { Micros } from '../../core/basics/time.ts';
import { isActive } from './executors.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { QueueCapacities } from './queue-capacities.ts';
import { startJob } from './start-job.ts';
import type { StoredJob } from '../tables/stored-job.ts';

/**
 * Starts due jobs for an executor, in the order of `byClaimOrder` and within the queues' concurrency limits. An
 * executor that isn't `active` gets none.
 */
export function claimDueJobs(database: MemoryDatabase, request: QueueClaimRequest, now: Micros): PollAnswer {
  for (const [queue, slots] of request.slotsByQueue ?? []) {
    const answer = claimFrom(database, { ...request, queues: [queue], limit: Math.min(request.limit, slots) }, now);
    if (answer.attempts.length > 0) {
      return answer;
    }
  }

  return claimFrom(database, request.slotsByQueue === undefined ? request : { ...request, limit: 0 }, now);
}

function claimFrom(database: MemoryDatabase, request: ClaimRequest, now: Micros): PollAnswer {
  const capacities = new QueueCapacities(database);
  const matching = database.jobs
    .inState('queued')
    .filter(matcherOf(request))
    .filter(job => !capacities.isPaused(job.queue));
  const due = matching.filter(job => job.nextRunAt <= now).sort(byClaimOrder);
  const left: StoredJob[] = [];
  const attempts: Attempt[] = [];

  const limit = isActive(database, request.executorId) ? request.limit : 0;
  for (const job of due.filter(isWithinSuspicion(request))) {
    if (attempts.length < limit && capacities.hasCapacity(job.queue)) {
      attempts.push(startJob(database, job, request.executorId, now));
      capacities.take(job.queue);
    } else {
      left.push(job);
    }
  }

  const limitedDueAt =
    attempts.length > 0 ? null : earliest(matching.filter(job => !capacities.hasCapacity(job.queue)));
  return {
    ...(limitedDueAt !== null && limitedDueAt > now && { limitedDueAt }),
    attempts,
    nextDueAt: attempts.length > 0 ? now : earliest(matching.filter(job => capacities.hasCapacity(job.queue))),
    isHeldBack: left.some(job => !capacities.hasCapacity(job.queue)),
  };
}

function matcherOf({ definitions, queues }: ClaimRequest): (job: StoredJob) => boolean {
  const known = new Set(definitions.map(definitionKey));
  const served = queues === null ? null : new Set(queues);

  return job => known.has(definitionKey(job)) && (served === null || served.has(job.queue));
}

function isWithinSuspicion({ maxSuspicion = 'last_start' }: ClaimRequest): (job: StoredJob) => boolean {
  return job => isAtMost(suspicionOf({ ...job, isAfterCrash: isCrash(job.failureReason) }), maxSuspicion);
}

function definitionKey({ name, version }: { readonly name: string; readonly version: string }): string {
  return `${name.length}:${name}${version}`;
}

/** Orders by highest priority, then earliest due time, then earliest creation. */
export function byClaimOrder(a: StoredJob, b: StoredJob): number {
  return b.priority - a.priority || a.nextRunAt - b.nextRunAt || a.createdAt - b.createdAt;
}

function earliest(jobs: readonly StoredJob[]): Micros | null {
  return jobs.reduce<Micros | null>(
    (first, { nextRunAt }) => (first === null || nextRunAt < first ? nextRunAt : first),
    null,
  );
}
