import type { Micros } from '../../../core/basics/time.ts';
import type { Attempt } from '../../../core/contracts/attempt.ts';
import type { ClaimRequest } from '../../../core/contracts/job-store.ts';
import type { Claim, Lane, SqlDialect } from '../../sql/dialect.ts';
import { byClaimOrder } from '../../sql/job-row.ts';
import type { Session } from '../../sql/session.ts';
import type { StoreDeps } from '../store-deps.ts';
import { maxLanes } from './lane-cache.ts';
import { byFirstJob, positionOf, type FirstJob, type PolledLane } from './polled-lane.ts';
import { claimWithinLimits } from './within-limits.ts';

export interface Claimed {
  readonly attempts: Attempt[];
  /** The priority and position of the claimed job that sorts last. Null if there is none. */
  readonly last: FirstJob | null;
}

/** Claims the jobs of given lanes by priority and due time, regardless of limit keys. */
export class LaneClaims {
  readonly #session: Session;
  readonly #dialect: SqlDialect;
  readonly #held: StoreDeps['held'];

  constructor({ session, dialect, held }: StoreDeps) {
    this.#session = session;
    this.#dialect = dialect;
    this.#held = held;
  }

  /**
   * Claims from `due`, which is sorted by each lane's next job. For n jobs it starts with the first n lanes, because
   * their n next jobs precede all jobs of later lanes. Moves on to later lanes only if jobs are locked by other callers
   * or held back by a concurrency limit.
   */
  async inSteps(request: ClaimRequest, due: readonly PolledLane[], now: Micros): Promise<Claimed> {
    // If the lanes don't fit one statement, reduce the batch size. The next claim gets the rest.
    const limit = due.length > maxLanes ? Math.min(request.limit, maxLanes) : request.limit;
    const claimed: Attempt[] = [];
    let last: FirstJob | null = null;
    let begun = 0;

    for (let count = limit; begun < due.length && claimed.length < limit; count *= 2) {
      const lanes = due.slice(begun, begun + Math.min(count, maxLanes));
      const step = await this.from({ ...request, limit: limit - claimed.length }, lanes, now);
      claimed.push(...step.attempts);
      last = later(last, step.last);
      begun += lanes.length;
    }

    return { attempts: claimed.sort(byDueTime), last };
  }

  /** Claims from the given lanes, in one statement unless some have a concurrency limit. */
  async from(
    request: ClaimRequest,
    lanes: readonly Lane[],
    now: Micros,
    start: Pick<Claim, 'from' | 'unkeyedSince'> = {},
  ): Promise<Claimed> {
    const capped = new Set(lanes.filter(({ hasConcurrencyLimit }) => hasConcurrencyLimit).map(({ queue }) => queue));
    const { executorId, limit, maxSuspicion } = request;
    const claim = { ...start, lanes, executorId, limit, maxSuspicion, now };
    const rows =
      capped.size > 0
        ? await claimWithinLimits(this.#session, this.#dialect, claim)
        : (await this.#dialect.claimJobs(this.#session, claim)).sort(byClaimOrder);
    const last = rows.at(-1);

    return {
      attempts: rows.map(row => this.#held.start(row, { executorId, now }, capped.has(row.queue as string))),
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
