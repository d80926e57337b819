import type { Micros } from '../../../core/basics/clock.ts';
import type { Attempt } from '../../../core/contracts/attempt.ts';
import type { DueLane, StoreHint } from '../../../core/contracts/claims.ts';
import type { ClaimRequest } from '../../../core/contracts/job-store.ts';
import { isRealKey } from '../../../core/job/limit.ts';
import { limitLookup } from '../../../core/rules/executor-metadata.ts';
import { limitsOfJob, lockKey } from '../../sql/claims/keyed.ts';
import { isLockTimeout } from '../../sql/database-errors.ts';
import type { Claim, Lane, LockedQueueRow, SqlDialect, Start } from '../../sql/dialect.ts';
import { byClaimOrder, type StartedRow } from '../../sql/job-row.ts';
import { countRunning, readQueues } from '../../sql/queues.ts';
import { sessionWithin, type Session } from '../../sql/session.ts';
import type { TableRow } from '../../sql/table-rows.ts';
import { withIdleTimeout, type StoreDeps } from '../store-deps.ts';
import {
  byFirstJob,
  groupsByUrgency,
  maxLanes,
  positionOf,
  type ClaimEnd,
  type FirstJob,
  type LaneGroup,
  type PolledLane,
} from './lanes.ts';

export interface Claimed extends ClaimEnd {
  readonly attempts: Attempt[];
}

/** A queue's part of a claim. */
export interface QueueShare {
  readonly queue: string;
  /** In `byFirstJob` order. */
  readonly lanes: readonly PolledLane[];
  readonly limit: number;
}

/** Claims the jobs of given lanes by priority and due time, regardless of limit keys. */
export class LaneClaims {
  readonly #deps: StoreDeps;

  constructor(deps: StoreDeps) {
    this.#deps = deps;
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

    return { attempts: claimed.sort(byDueTime), last, laneCount: begun };
  }

  /** Claims from the given lanes, in one statement unless some have a concurrency limit. */
  async from(
    request: ClaimRequest,
    lanes: readonly Lane[],
    now: Micros,
    start: Pick<Claim, 'from' | 'unkeyedSince'> = {},
  ): Promise<Claimed> {
    const { session, dialect } = this.#deps;
    const { executorId, limit, maxSuspicion } = request;
    const claim = { ...start, lanes, executorId, limit, maxSuspicion, now };
    if (!lanes.some(isCapped)) {
      return this.#started((await dialect.claimJobs(session, claim)).sort(byClaimOrder), claim);
    }

    const capped = new Set(lanes.filter(isCapped).map(({ queue }) => queue));
    return this.#started(await claimWithinLimits(session, dialect, claim), claim, capped);
  }

  /** Claims from several queues without a concurrency limit at once. Returns the jobs of each. */
  async fromQueues(request: ClaimRequest, shares: readonly QueueShare[], now: Micros): Promise<Claimed[]> {
    const { executorId, maxSuspicion } = request;
    const claims = shares.map(({ lanes, limit }) => ({ lanes, executorId, limit, maxSuspicion, now }));
    const rows = await this.#deps.dialect.claimFromQueues(this.#deps.session, claims);
    const byQueue = new Map(shares.map(({ queue }) => [queue, [] as StartedRow[]]));
    rows.sort(byClaimOrder).forEach(row => byQueue.get(row.queue)!.push(row));

    return Array.from(byQueue.values(), (inQueue, index) => this.#started(inQueue, claims[index]!));
  }

  #started(rows: readonly StartedRow[], claim: Claim, capped?: ReadonlySet<string>): Claimed {
    const last = rows.at(-1);

    return {
      attempts: rows.map(row => this.#deps.held.start(row, claim, capped?.has(row.queue) ?? false)),
      last: last === undefined ? null : { priority: Number(last.priority), first: positionOf(last) },
      laneCount: claim.lanes.length,
    };
  }
}

function isCapped(lane: Lane): boolean {
  return lane.hasConcurrencyLimit;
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

/**
 * Claims from lanes, given in `byFirstJob` order, of which some have a concurrency limit. A queue's row stays locked
 * from the count of its running jobs until the claim commits. The lanes of a single queue are claimed in one round trip
 * where possible, so that the lock isn't held while the server waits for this process.
 *
 * Several queues share one transaction. Otherwise the jobs of the first would be `running` during the wait for the next
 * lock, and a shutdown or crash would leave them `interrupted` although they never began.
 */
async function claimWithinLimits(session: Session, dialect: SqlDialect, claim: Claim): Promise<StartedRow[]> {
  const { claimWithinLimit } = dialect;
  const groups = groupsOf(claim.lanes);
  const runBatch = claimWithinLimit && groups.length === 1 && (await session.batchRunner?.());

  if (runBatch) {
    try {
      const rows = await runBatch(() => claimWithinLimit(session.tables, { ...claim, from: null }, groups[0]!.queue!));
      return rows.sort(byClaimOrder);
    } catch (error) {
      if (!isLockTimeout(error)) {
        throw error;
      }
    }
  }

  return claimInTransaction(session, dialect, claim, groups);
}

/** Merges consecutive groups of the same queue, because one statement can claim several priorities in order. */
function groupsOf(due: readonly Lane[]): LaneGroup[] {
  const groups: LaneGroup[] = [];
  for (const { queue, lanes } of groupsByUrgency(due)) {
    const earlier = groups.at(-1)?.queue === queue ? groups.pop()!.lanes : [];
    groups.push({ queue, lanes: [...earlier, ...lanes] });
  }

  return groups;
}

function claimInTransaction(
  session: Session,
  dialect: SqlDialect,
  claim: Claim,
  groups: readonly LaneGroup[],
): Promise<StartedRow[]> {
  const limited = [...new Set(groups.flatMap(({ queue }) => queue ?? []))].sort();

  return withIdleTimeout(session, dialect, async run => {
    const within = sessionWithin(session, run);
    const roomOf: Map<string | null, number> = await freeCapacities(within, dialect, limited);
    const claimed: StartedRow[] = [];

    for (const { queue, lanes } of groups) {
      const room = roomOf.get(queue) ?? Infinity;
      const limit = Math.min(claim.limit - claimed.length, room);
      if (limit > 0) {
        const rows = await dialect.claimJobs(within, { ...claim, lanes, limit, from: null });
        roomOf.set(queue, room - rows.length);
        claimed.push(...rows.sort(byClaimOrder));
      }
    }

    return claimed;
  });
}

/** How long the settings are trusted, because a limit can change without a notification. */
const settingsTtl: Micros = 5_000_000;

/**
 * Remembers which queues have a concurrency limit. A claim from notified lanes starts none of their jobs, and its empty
 * result looks like a race that another executor has won. Only latency depends on this cache: claims enforce limits in
 * SQL.
 */
export class LimitedQueues {
  readonly #session: Session;
  #names = new Set<string>();
  /** When the settings of all queues were read. Null if they may have changed since. */
  #readAt: Micros | null = null;
  #invalidations = 0;

  constructor(session: Session) {
    this.#session = session;
  }

  /** Call with each notification. A changed limit is announced as `due` without lanes. */
  notified(hint: StoreHint): void {
    if (hint.kind === 'missed' || (hint.kind === 'due' && hint.lanes === undefined)) {
      this.#readAt = null;
      this.#invalidations++;
    }
  }

  /** Call with the result of each poll query, which has the settings of the queues with jobs. */
  polled(lanes: readonly Lane[]): void {
    lanes.forEach(({ queue, hasConcurrencyLimit }) => this.#names[hasConcurrencyLimit ? 'add' : 'delete'](queue));
  }

  /** Whether one of the lanes is in a queue that had a limit when it was last seen. */
  includeAny(lanes: ReadonlyArray<Pick<Lane, 'queue'>>): boolean {
    return lanes.some(({ queue }) => this.#names.has(queue));
  }

  /** Whether it is known that none of the lanes is in a queue with a limit. */
  excludeAll(lanes: readonly DueLane[], now: Micros): boolean {
    return this.#isFresh(now) && !this.includeAny(lanes);
  }

  /** Reads the settings of all queues, unless they are fresh. */
  async refresh(now: Micros): Promise<void> {
    if (this.#isFresh(now)) {
      return;
    }

    const invalidations = this.#invalidations;
    const rows = await this.#session.read(readQueues(this.#session.tables));
    this.#names = new Set(rows.filter(row => row.max_running !== null).map(row => row.name));
    this.#readAt = invalidations === this.#invalidations ? now : null;
  }

  #isFresh(now: Micros): boolean {
    return this.#readAt !== null && Math.abs(now - this.#readAt) < settingsTtl;
  }
}

/**
 * The free capacity of each queue under its concurrency limit. Locks the queue rows, so the result holds until the
 * transaction ends. The count is a separate statement, because the locking statement's snapshot would miss commits made
 * during the lock wait.
 */
export async function freeCapacities(
  { tables, write }: Session,
  dialect: SqlDialect,
  queues: readonly string[],
): Promise<Map<string, number>> {
  const settings = await dialect.lockQueues(write, tables, queues);
  const counts = await write(countRunning(tables, queues));
  const running = new Map(counts.map(row => [row.name, Number(row.running)]));

  return new Map(settings.map(row => [row.name, freeCapacityOf(row, running.get(row.name) ?? 0)]));
}

function freeCapacityOf(settings: LockedQueueRow, running: number): number {
  if (settings.paused) {
    return 0;
  }

  return settings.max_running === null ? Infinity : Math.max(0, Number(settings.max_running) - running);
}

/** Starts one job by its scope and id. Like a claim, it locks a queue with a concurrency limit, then the limit key. */
export async function startJob(deps: StoreDeps, job: Omit<Start, 'lockedQueue'>): Promise<Attempt | null> {
  const { session, dialect, clock, held } = deps;
  const row = await dialect.startJob(session, { ...job, lockedQueue: null });
  if (row !== undefined) {
    return held.start(row, job, false);
  }

  const rows = await session.read(limitsOfJob(session.tables, job));
  const [limits] = rows;
  if (limits === undefined) {
    return null;
  }

  const lockedQueue = limits.max_running === null ? null : limits.queue;
  const lockedKey = await lockedKeyOf(
    deps,
    limits,
    rows.map(({ metadata }) => metadata),
  );
  const { started, now } = await withIdleTimeout(session, dialect, async run => {
    const within = sessionWithin(session, run);
    if (lockedQueue !== null && (await freeCapacities(within, dialect, [lockedQueue])).get(lockedQueue) === 0) {
      return { started: undefined, now: job.now };
    }
    if (lockedKey?.limit) {
      await run(lockKey(session.tables, lockedKey.key));
    }

    // A start that is dated before the wait for the locks would leave the rate limit's period early.
    const start = { ...job, lockedQueue, lockedKey, now: clock.now() };
    return { started: await dialect.startJob(within, start), now: start.now };
  });

  return started === undefined ? null : held.start(started, { ...job, now }, lockedQueue !== null);
}

async function lockedKeyOf(
  { session, dialect }: StoreDeps,
  { limit_key: key, name, version }: TableRow<'job', 'limit_key' | 'name' | 'version'>,
  executors: readonly unknown[],
): Promise<Start['lockedKey']> {
  if (!isRealKey(key)) {
    return undefined;
  }

  const limit = limitLookup(executors)({ name, version });
  const readsSteps = limit?.ordered && (await dialect.hasTable(session.read, session.tables.step, 'select'));

  return { key, limit: limit && readsSteps ? { ...limit, readsSteps } : limit };
}
