import type { Attempt } from '../../core/contracts/attempt.ts';
import type { ClaimRequest } from '../../core/contracts/job-store.ts';
import type { PollAnswer, QueueClaimRequest } from '../../core/contracts/store.ts';
import { isAtMost, isCrash, suspicionOf } from '../../core/stores/claim-rules.ts';
import type { Micros } from '../../core/basics/clock.ts';
import type { LimitedDefinition, TurnsRequest } from '../../core/contracts/limits.ts';
import type { Limit } from '../../core/job/limit.ts';
import { KeyCapacities, type KeyBlock } from './key-capacities.ts';
import { KeyTurns } from './key-turns.ts';
import { isActive } from './executors.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { QueueCapacities } from './queue-capacities.ts';
import type { StoredJob } from '../tables/stored-job.ts';

type Request = QueueClaimRequest & Required<TurnsRequest>;

/**
 * Starts due jobs for an executor, in the order of `byClaimOrder` and within the limits of their queues and keys. Within
 * a queue and priority, the keys take turns. An executor that isn't `active` gets no jobs.
 */
export function claimDueJobs(database: MemoryDatabase, request: Request, now: Micros): PollAnswer {
  for (const [queue, slots] of request.slotsByQueue ?? []) {
    const answer = claimFrom(database, { ...request, queues: [queue], limit: Math.min(request.limit, slots) }, now);
    if (answer.attempts.length > 0) {
      return answer;
    }
  }

  return claimFrom(database, request.slotsByQueue === undefined ? request : { ...request, limit: 0 }, now);
}

function claimFrom(database: MemoryDatabase, request: Request, now: Micros): PollAnswer {
  const queues = new QueueCapacities(database);
  const keys = new KeyCapacities(database, now);
  const limitOf = requestedLimits(request);
  const blockOf = (job: StoredJob) => keys.blockOf(job, limitOf(job));
  const matching = database.jobs
    .inState('queued')
    .filter(matcherOf(request))
    .filter(job => !queues.isPaused(job.queue) && blockOf(job)?.kind !== 'paused');
  const due = matching.filter(job => job.nextRunAt <= now).filter(isWithinSuspicion(request));
  const open = due.filter(job => blockOf(job) === null).sort(byClaimOrder);
  const turns = new KeyTurns(open.filter(limitOf), request.turns, job => blockOf(job) === null);
  const left = new Set(due);
  const attempts: Attempt[] = [];

  const limit = isActive(database, request.executorId) ? request.limit : 0;
  for (const first of open) {
    const hasSlot = attempts.length < limit && queues.hasCapacity(first.queue);
    const job = !hasSlot ? undefined : limitOf(first) === undefined ? first : turns.next(first);
    if (job !== undefined) {
      attempts.push(keys.start(job, limitOf(job), request.executorId));
      queues.take(job.queue);
      left.delete(job);
    }
  }
  turns.save();

  const isHeldBack = (job: StoredJob) => !queues.hasCapacity(job.queue) || blockOf(job)?.kind === 'held_back';
  const answer = { attempts, isHeldBack: [...left].some(isHeldBack) };
  if (attempts.length > 0) {
    return { ...answer, nextDueAt: now };
  }

  const limitedDueAt = earliest(matching.filter(isHeldBack).map(job => job.nextRunAt));
  return {
    ...answer,
    ...(limitedDueAt !== null && limitedDueAt > now && { limitedDueAt }),
    nextDueAt: earliest(matching.filter(job => !isHeldBack(job)).map(job => startableAt(job, blockOf(job)))),
  };
}

function startableAt({ nextRunAt }: StoredJob, block: KeyBlock | null): Micros {
  return block?.kind === 'rate' ? Math.max(nextRunAt, block.until) : nextRunAt;
}

function requestedLimits({ definitions }: ClaimRequest): (job: StoredJob) => Limit | undefined {
  const limited = definitions.filter(({ limit }: LimitedDefinition) => limit !== undefined);
  const limits = new Map(limited.map((each: LimitedDefinition) => [definitionKey(each), each.limit]));

  return job => (limits.size === 0 ? undefined : limits.get(definitionKey(job)));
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

function earliest(times: readonly Micros[]): Micros | null {
  return times.reduce<Micros | null>((first, time) => (first === null || time < first ? time : first), null);
}
