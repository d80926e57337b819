import type { Attempt } from '../../../core/contracts/attempt.ts';
import type { Clock } from '../../../core/basics/clock.ts';
import type { NotifiedLane } from '../../../core/contracts/due-lane.ts';
import type { ClaimAnswer, ClaimRequest } from '../../../core/contracts/job-store.ts';
import type { StoreHint } from '../../../core/contracts/store-hint.ts';
import type { NotifiedClaimAnswer, PollAnswer, QueueClaimRequest } from '../../../core/contracts/store.ts';
import type { Micros } from '../../../core/basics/time.ts';
import { byClaimOrder, toAttempt } from '../../sql/job-row.ts';
import {
  cacheAfter,
  cacheExpiry,
  isCacheable,
  isFresh,
  isRequestedBy,
  lanesOfNext,
  maxLanes,
  type LaneCache,
} from './lane-cache.ts';
import {
  byFirstJob,
  dueInOrder,
  earliest,
  hasCapacity,
  positionOf,
  toLane,
  type FirstJob,
  type PolledLane,
} from './polled-lane.ts';
import type { Row, Session } from '../../sql/session.ts';
import type { Lane, LanePosition, SqlDialect, Start } from '../../sql/dialect.ts';
import { pollLanes } from '../../sql/claims/poll-lanes.ts';
import { limitedQueueOf } from '../../sql/claims/queues.ts';
import { prepared } from '../../sql/statement.ts';
import { heldAttempt } from '../held-attempts.ts';
import type { StoreDeps } from '../store-deps.ts';
import type { Continuations } from '../continuations.ts';
import { claimFromOneQueue } from './from-one-queue.ts';
import { LimitedQueues } from './limited-queues.ts';
import { QueueLaneCache } from './queue-lane-cache.ts';
import { unblockLanes } from './unblock-lanes.ts';
import { claimWithinLimits, startWithinLimit } from './within-limits.ts';

interface Claimed {
  readonly attempts: Attempt[];
  /** The priority and position of the claimed job that sorts last. Null if there is none. */
  readonly last: FirstJob | null;
}

const nothing: Claimed = { attempts: [], last: null };

/** How many priorities a poll lists per queue and definition beyond the claim's limit, for the claims that follow. */
const sparePriorities = 50;

/**
 * Claims due jobs by lane (queue + name + version + priority), in two steps: a read-only poll query (`pollLanes`),
 * which is all that an idle poll sends, then a claim from the lanes that it found due. While claims return full
 * batches, later claims reuse those lanes and resume from the last position, for 50 ms or as long as the poll query
 * took, if that is longer. A claim reads only the lanes whose jobs come first: by highest priority, then earliest due
 * time, then oldest. Queues with a concurrency limit (cap) are claimed under a lock on their queue row; other queues
 * don't pay for that.
 */
export class DueJobs {
  readonly #session: Session;
  readonly #dialect: SqlDialect;
  readonly #clock: Clock;
  readonly #held: StoreDeps['held'];
  readonly #limited: LimitedQueues;
  readonly #unblock: (lanes: readonly PolledLane[], now: Micros) => Promise<boolean>;
  readonly #laneCaches = new Map<string, LaneCache>();
  readonly #queueCaches = new Map<string, QueueLaneCache>();

  constructor(deps: StoreDeps, continuations: Continuations) {
    const { session, dialect, clock, held } = deps;
    this.#session = session;
    this.#dialect = dialect;
    this.#clock = clock;
    this.#held = held;
    this.#limited = new LimitedQueues(session);
    this.#unblock = (lanes, now) => unblockLanes(deps, continuations, lanes, now);
  }

  async claim(request: ClaimRequest, now: Micros): Promise<ClaimAnswer> {
    if (request.definitions.length === 0 || request.queues?.length === 0) {
      return { attempts: [], nextDueAt: null, isHeldBack: false };
    }

    return this.#claim(request, now);
  }

  /**
   * Drops the cached lanes and in-memory attempt records of an executor that has stopped claiming and whose attempts
   * have ended or are lost.
   */
  forget(executorId: string): void {
    this.#laneCaches.delete(executorId);
    this.#queueCaches.delete(executorId);
    this.#held.forget(executorId);
  }

  /** Call with each notification, before executors react to it. */
  notified(hint: StoreHint): void {
    this.#limited.notified(hint);
  }

  /** Starts one job by key. Like a claim, it locks the queue if that has a concurrency limit. */
  async start(job: Omit<Start, 'lockedQueue'>): Promise<Attempt | null> {
    const row = await this.#dialect.startJob(this.#session, { ...job, lockedQueue: null });
    if (row !== undefined) {
      return this.#hold(row, job, false);
    }

    const [capped] = await this.#session.read(limitedQueueOf(this.#session.tables, job.scopeHash, job.id));
    if (capped === undefined) {
      return null;
    }

    const started = await startWithinLimit(this.#session, this.#dialect, job, capped.name as string);
    return started === undefined ? null : this.#hold(started, job, true);
  }

  #hold(row: Row, { executorId, now }: Pick<Start, 'executorId' | 'now'>, isBelowCap: boolean): Attempt {
    const attempt = toAttempt(row, now);
    this.#held.add(heldAttempt(attempt, row, executorId, isBelowCap));
    return attempt;
  }

  async #claim(request: QueueClaimRequest, now: Micros): Promise<ClaimAnswer> {
    const { executorId, limit } = request;
    if (request.lanes !== undefined && request.lanes.length <= maxLanes) {
      return this.#claimNotified(request, request.lanes, now);
    }
    if (request.slotsByQueue !== undefined) {
      const cache = this.#queueCaches.get(executorId);
      const answer = await cache?.claim(request, now, (one, due) => this.#claimFrom(one, due, now));
      return answer ?? this.#pollAndClaim(request, now);
    }

    const cache = this.#laneCaches.get(executorId);
    if (cache === undefined || limit < 1 || !isFresh(cache, now) || !cache.lanes.every(isRequestedBy(request))) {
      return this.#pollAndClaim(request, now);
    }

    const lanes = lanesOfNext(cache, limit);
    const { attempts, last } = lanes === null ? nothing : await this.#claimFrom(request, lanes, now, cache.from);
    if (attempts.length === 0) {
      return this.#pollAndClaim(request, now);
    }
    if (attempts.length === limit) {
      this.#laneCaches.set(executorId, cacheAfter(cache, last!));
    } else {
      this.#laneCaches.delete(executorId);
    }

    return { attempts, nextDueAt: now, isHeldBack: cache.isHeldBack };
  }

  /**
   * Claims from the lanes that a notification has named, skipping the poll query. Queues with a concurrency limit yield
   * no jobs here. Jobs that were due before a lane's `since` are left to the next poll.
   */
  async #claimNotified(
    request: ClaimRequest,
    notified: readonly NotifiedLane[],
    now: Micros,
  ): Promise<NotifiedClaimAnswer> {
    if (notified.length === 0 || request.limit < 1 || this.#limited.includeAny(notified)) {
      return { attempts: [], nextDueAt: null, isHeldBack: false };
    }

    const lanes = notified.map(lane => ({
      ...lane,
      hasConcurrencyLimit: false,
      first: { nextRunAt: lane.since ?? 0, createdAt: 0 },
    }));
    const { attempts } = await this.#claimFrom(request, lanes, now);
    if (attempts.length === 0) {
      await this.#limited.refresh(now);
    }

    const isExhausted = attempts.length < request.limit && this.#limited.excludeAll(notified, now);
    return { attempts, nextDueAt: attempts.length > 0 ? now : null, isHeldBack: false, isExhausted };
  }

  async #pollAndClaim(
    request: QueueClaimRequest,
    now: Micros,
    depth = request.limit + sparePriorities,
  ): Promise<PollAnswer> {
    const { executorId, limit, definitions, queues } = request;
    const statement = pollLanes(this.#session.tables, this.#dialect, { definitions, queues, depth, now });
    // Use a prepared statement only while draining a backlog. Cached plans expire within 5 s, so an idle executor would
    // pay an extra statement per poll to discard them.
    const isBusy = this.#laneCaches.has(executorId);
    this.#laneCaches.delete(executorId);
    const seen = (await this.#session.read(isBusy ? prepared(statement) : statement))
      .map(toLane)
      .filter(lane => !lane.isPaused);
    this.#limited.polled(seen);
    const blocked = seen.filter(lane => lane.isBlocked);
    if (blocked.length > 0 && limit > 0 && (await this.#unblock(blocked, now))) {
      return this.#pollAndClaim(request, this.#clock.now(), depth);
    }

    const until = cacheExpiry(now, this.#clock.now());
    const lanes = seen.filter(hasCapacity);
    const limitedDueAt = earliest(seen.filter(lane => !hasCapacity(lane)));
    const isHeldBack = limitedDueAt !== null && limitedDueAt <= now;
    const due = dueInOrder(lanes, now, limit);
    const limits = limitedDueAt === null || isHeldBack ? { isHeldBack } : { isHeldBack, limitedDueAt };
    if (due.length === 0 || limit < 1) {
      return { attempts: [], nextDueAt: due.length > 0 ? now : earliest(lanes), ...limits };
    }
    if (request.slotsByQueue !== undefined) {
      const cache = this.#queueCaches.get(executorId) ?? new QueueLaneCache();
      this.#queueCaches.set(executorId, cache);
      cache.polled(queues!, seen, now, until);
      const answer = await claimFromOneQueue(request, lanes, now, (one, due) => this.#claimInSteps(one, due, now));
      return answer === null ? this.#pollAndClaim(request, this.#clock.now(), 8 * depth) : { ...answer, ...limits };
    }

    const { attempts, last } = await this.#claimInSteps(request, due, now);
    if (attempts.length === 0 && due.some(lane => lane.isCutoff)) {
      // Other callers hold or took all that the poll query listed, but it left out lower priorities.
      return this.#pollAndClaim(request, this.#clock.now(), 8 * depth);
    }
    if (attempts.length === limit && isCacheable(due)) {
      const cache = { lanes: due, begun: 0, from: null, isHeldBack, since: now, until };
      this.#laneCaches.set(executorId, cacheAfter(cache, last!));
    }

    // A lane that yielded jobs may have more than the poll query saw, so poll again immediately. A due job that wasn't
    // claimed is locked by another caller, which may release it.
    return { attempts, nextDueAt: attempts.length > 0 ? now : earliest(lanes), isHeldBack };
  }

  /**
   * Claims from `due`, which is sorted by each lane's next job. For n jobs it starts with the first n lanes, because
   * their n next jobs precede all jobs of later lanes. Moves on to later lanes only if jobs are locked by other callers
   * or held back by a concurrency limit.
   */
  async #claimInSteps(request: ClaimRequest, due: readonly PolledLane[], now: Micros): Promise<Claimed> {
    // If the lanes don't fit one statement, reduce the batch size. The next claim gets the rest.
    const limit = due.length > maxLanes ? Math.min(request.limit, maxLanes) : request.limit;
    const claimed: Attempt[] = [];
    let last: FirstJob | null = null;
    let begun = 0;

    for (let count = limit; begun < due.length && claimed.length < limit; count *= 2) {
      const lanes = due.slice(begun, begun + Math.min(count, maxLanes));
      const step = await this.#claimFrom({ ...request, limit: limit - claimed.length }, lanes, now);
      claimed.push(...step.attempts);
      last = later(last, step.last);
      begun += lanes.length;
    }

    return { attempts: claimed.sort(byDueTime), last };
  }

  /** Claims from the given lanes, in one statement unless some have a concurrency limit. */
  async #claimFrom(
    request: ClaimRequest,
    lanes: readonly Lane[],
    now: Micros,
    from: LanePosition | null = null,
  ): Promise<Claimed> {
    const capped = new Set(lanes.filter(({ hasConcurrencyLimit }) => hasConcurrencyLimit).map(({ queue }) => queue));
    const { executorId, limit, maxSuspicion } = request;
    const claim = { lanes, from, executorId, limit, maxSuspicion, now };
    const rows =
      capped.size > 0
        ? await claimWithinLimits(this.#session, this.#dialect, claim)
        : (await this.#dialect.claimJobs(this.#session, claim)).sort(byClaimOrder);
    const last = rows.at(-1);

    return {
      attempts: rows.map(row => this.#hold(row, { executorId, now }, capped.has(row.queue as string))),
      last: last === undefined ? null : { priority: Number(last.priority), first: positionOf(last) },
    };
  }
}

/**
 * Orders the attempts of several claim statements by highest priority, then earliest due time. The sort is stable, so
 * ties keep their order.
 */
function byDueTime(a: Attempt, b: Attempt): number {
  return b.priority - a.priority || a.scheduledFor - b.scheduledFor;
}

function later(a: FirstJob | null, b: FirstJob | null): FirstJob | null {
  return a === null || (b !== null && byFirstJob(a, b) < 0) ? b : a;
}
