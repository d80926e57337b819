import { soonest, type Micros } from '../../../core/basics/clock.ts';
import type { Attempt } from '../../../core/contracts/attempt.ts';
import type { ClaimRequest } from '../../../core/contracts/job-store.ts';
import type { TurnOrders, TurnsRequest } from '../../../core/contracts/limits.ts';
import type { StoreHint } from '../../../core/contracts/claims.ts';
import type { PollAnswer, QueueClaimRequest } from '../../../core/contracts/store.ts';
import { byArrival, Turns } from '../../../core/rules/limit-keys.ts';
import type { KeyClaim, KeyedLane, ProposedKey } from '../../sql/claims/key-statements.ts';
import { isLockTimeout } from '../../sql/database-errors.ts';
import { byClaimOrder, type StartedRow } from '../../sql/job-row.ts';
import { sessionWithin } from '../../sql/session.ts';
import { earliest, maxLanes, type DefinedLimits, type PolledLane } from './lanes.ts';
import { KeyFinder, sweepInterval, type LaneKeys } from './key-finder.ts';
import { withIdleTimeout, type StoreDeps } from '../store-deps.ts';
import { freeCapacities, type LaneClaims } from './lane-claims.ts';

type Request = QueueClaimRequest & TurnsRequest;

/** Lanes of one priority that are claimed together: either `plain` or `keyed` ones. */
interface Group {
  readonly id: string;
  readonly priority: number;
  readonly plain: PolledLane[];
  readonly keyed: LaneKeys[];
}

/** One call of `claim`. */
interface Pass {
  readonly request: Request;
  readonly now: Micros;
  /** The one queue of a claim with `slotsByQueue`; otherwise empty. */
  readonly queue: string;
  readonly isCached: boolean;
  /** The lanes of definitions with `limit`, highest priority first. */
  readonly keyed: readonly LaneKeys[];
  readonly scanned: Set<LaneKeys>;
  readonly reserved: ReservedKeys;
}

/** After this many claims in a row, a miss isn't a race: a transaction holds the jobs, or `maxSuspicion` excludes them. */
const maxRaces = 8;
const nothing: TurnsResult = { attempts: [], hasMore: false };

/**
 * The claims of one executor from lanes of which some belong to definitions with `limit`. Higher priorities come first.
 * Within a priority, the plain lanes and the keyed lanes take turns, because due times say little about jobs that wait
 * for a key.
 */
export class KeyedClaims {
  readonly #deps: StoreDeps;
  readonly #plain: LaneClaims;
  readonly #limits: DefinedLimits;
  readonly #finder: KeyFinder;
  readonly #turns: TurnOrders = new Map();
  #startedAt: Micros = -Infinity;
  #misses = 0;

  constructor(deps: StoreDeps, plain: LaneClaims, limits: DefinedLimits) {
    this.#deps = deps;
    this.#plain = plain;
    this.#limits = limits;
    this.#finder = new KeyFinder(deps);
  }

  /** Whether a claim has started jobs within the last second. */
  #isBusy(now: Micros): boolean {
    return Math.abs(now - this.#startedAt) < sweepInterval;
  }

  notified(hint: StoreHint): void {
    if (hint.kind !== 'due' || hint.lanes === undefined) {
      this.#finder.changed();
    }
    if (hint.kind !== 'room') {
      this.#finder.added();
    }
  }

  /**
   * @param due in `byFirstJob` order
   * @param isCached whether the lanes are those of an earlier poll, so that recent scans needn't be repeated either
   */
  async claim(request: Request, due: readonly PolledLane[], now: Micros, isCached: boolean): Promise<Attempt[]> {
    this.#finder.prune(now);
    const levels = this.#levelsOf(request, due, now);
    const keyed = levels.flat().flatMap(group => group.keyed);
    const queue = request.slotsByQueue ? due[0]!.queue : '';
    const pass: Pass = { request, now, queue, isCached, keyed, scanned: new Set(), reserved: new ReservedKeys() };

    // An executor that always finds other jobs would never get to the sweep below.
    if (this.#isBusy(now)) {
      await this.#sweep(pass);
    }
    let attempts = await this.#claimLevels(levels, pass);
    if (attempts.length === 0 && !isCached && (await this.#sweep(pass))) {
      const keyedOnly = levels.map(groups => groups.filter(group => group.keyed.length > 0));
      attempts = await this.#claimLevels(keyedOnly, pass);
    }

    if (attempts.length > 0) {
      this.#startedAt = now;
      this.#misses = 0;
    }
    return attempts;
  }

  /** Scans the keys for `waitsOf`, and starts nothing. */
  async peek(request: Request, due: readonly PolledLane[], now: Micros): Promise<void> {
    const keyed = due.flatMap(lane => this.#keysOf(request, lane, now) ?? []);
    await this.#scan(keyed, { request, now, isCached: false, keyed, scanned: new Set() });
  }

  /** Call after the claims of a poll have started no job of `lanes`. See `KeyFinder.search`. */
  search(request: Request, lanes: readonly PolledLane[], now: Micros): Promise<boolean> {
    const keyed = lanes.flatMap(lane => (lane.first.nextRunAt <= now && this.#keysOf(request, lane, now)) || []);
    return this.#finder.search(keyed, request.limit, now);
  }

  /** What the executor should wait for, after the claims of a poll have started no job of `lanes`. */
  waitsOf(request: Request, lanes: readonly PolledLane[], now: Micros): Omit<PollAnswer, 'attempts'> {
    const isKeyed = (lane: PolledLane) => lane.first.nextRunAt <= now && this.#keysOf(request, lane, now) !== null;
    const keyed = lanes.filter(isKeyed).map(lane => this.#keysOf(request, lane, now)!);
    const isMissed = keyed.some(keys => keys.hadProposals(now));
    const isRace = isMissed && request.limit > 0 && this.#misses < maxRaces;
    this.#misses = isMissed ? this.#misses + 1 : 0;

    const limitedDueAt = soonest([
      ...keyed.map(keys => this.#finder.nextSweepAt(keys, now)),
      ...keyed.map(({ blockedDueAt }) => blockedDueAt && Math.max(blockedDueAt, now + sweepInterval)),
    ]);

    return {
      nextDueAt: soonest([
        earliest(lanes.filter(lane => !isKeyed(lane))),
        ...keyed.map(keys => (keys.hadProposals(now) || keys.hadUnkeyed ? keys.lane.first!.nextRunAt : keys.nextDueAt)),
      ]),
      isHeldBack: keyed.some(keys => keys.isHeldBack),
      ...(limitedDueAt !== null && { limitedDueAt }),
      ...(isRace && { isContended: true }),
    };
  }

  #keysOf({ definitions }: Request, lane: PolledLane, now: Micros): LaneKeys | null {
    const limit = this.#limits.of(definitions, lane);
    return limit === undefined ? null : this.#finder.keysOf({ ...lane, limit }, now);
  }

  /** The groups of each priority. Queues that are claimed separately have groups of their own. */
  #levelsOf(request: Request, due: readonly PolledLane[], now: Micros): Group[][] {
    const levels = new Map<number, Map<string, Group>>();
    for (const lane of due) {
      const keys = this.#keysOf(request, lane, now);
      const queue = lane.hasConcurrencyLimit || request.slotsByQueue ? lane.queue : '';
      const id = `${keys === null ? 'plain' : 'keyed'} ${lane.priority} ${queue}`;
      const level = levels.get(lane.priority) ?? new Map<string, Group>();
      const group = level.get(id) ?? { id, priority: lane.priority, plain: [], keyed: [] };
      levels.set(lane.priority, level.set(id, group));
      void (keys === null ? group.plain.push(lane) : group.keyed.push(keys));
    }

    return [...levels].sort(([a], [b]) => b - a).map(([, level]) => [...level.values()]);
  }

  async #claimLevels(levels: readonly Group[][], pass: Pass): Promise<Attempt[]> {
    const attempts: Attempt[] = [];

    for (const groups of levels.filter(({ length }) => length > 0)) {
      const sources = new Map(groups.flatMap(group => this.#sourcesOf(group, pass)));
      const turns = this.#turnsOf(pass, `level ${groups[0]!.priority} ${pass.queue}`);

      for (const id of turns.orderOf([...sources.keys()])) {
        const { locksQueue, claim } = sources.get(id)!;
        // Jobs that are `running` during the wait for a lock would be left `interrupted` by a shutdown.
        if (locksQueue && attempts.length > 0) {
          return attempts;
        }

        const result = await claim(pass.request.limit - attempts.length);
        attempts.push(...result.attempts);
        if (result.attempts.length > 0) {
          turns.served([id]);
        }
        if (attempts.length === pass.request.limit || (result.hasMore && attempts.length > 0)) {
          return attempts;
        }
      }
      if (groups !== levels.at(-1)) {
        pass.reserved.add(groups.flatMap(({ keyed }) => keyed));
      }
    }

    return attempts;
  }

  #sourcesOf({ id, plain, keyed }: Group, pass: Pass): Array<[id: string, Source]> {
    const { request, now } = pass;
    const locksQueue = (plain[0] ?? keyed[0]!.lane).hasConcurrencyLimit;
    const claimPlain = async (limit: number) => {
      return { ...nothing, attempts: (await this.#plain.inSteps({ ...request, limit }, plain, now)).attempts };
    };

    return keyed.length === 0
      ? [[id, { locksQueue, claim: claimPlain }]]
      : [
          [id, { locksQueue, claim: limit => this.#claimKeyed(id, keyed, limit, pass) }],
          [
            `un${id}`,
            {
              locksQueue: locksQueue && keyed.some(({ unkeyed }) => unkeyed),
              claim: limit => this.#claimUnkeyed(keyed, limit, pass),
            },
          ],
        ];
  }

  async #claimKeyed(id: string, lanes: readonly LaneKeys[], limit: number, pass: Pass): Promise<TurnsResult> {
    const claim = () =>
      claimInTurns(this.#deps, { ...pass.request, limit }, lanes, this.#turnsOf(pass, id), pass.reserved);
    if (!hasProposals(lanes, limit) && lanes.every(keys => this.#finder.isRepeatable(keys, pass.now))) {
      lanes.forEach(keys => keys.proposeAgain());
    }
    if (hasProposals(lanes, limit) && lanes.every(keys => this.#finder.isFresh(keys, pass.now))) {
      const result = await claim();
      if (result.attempts.length > 0) {
        return { ...result, hasMore: true };
      }
    }

    await this.#scan(lanes, pass);
    const result = await claim();
    if (lanes.every(({ unkeyed }) => unkeyed === null)) {
      return result;
    }

    // The scan may have found jobs without a key after their turn had passed.
    return result.attempts.length > 0 ? { ...result, hasMore: true } : this.#claimUnkeyed(lanes, limit, pass);
  }

  /** Scans those of `lanes` that need it. Lanes of lower priorities share the statement, unless they have proposals. */
  async #scan(
    lanes: readonly LaneKeys[],
    { request, now, isCached, keyed, scanned }: Omit<Pass, 'queue' | 'reserved'>,
  ): Promise<void> {
    const isStale = (keys: LaneKeys) => !scanned.has(keys) && !(isCached && this.#finder.isBlocked(keys, now));
    const isWaiting = (keys: LaneKeys) => keys.proposed.length > 0 && this.#finder.isFresh(keys, now);

    for (let needed = lanes.filter(isStale); needed.length > 0; needed = lanes.filter(isStale)) {
      const others = keyed.filter(keys => isStale(keys) && !isWaiting(keys));
      const some = [...new Set([...needed, ...others])].slice(0, maxLanes);
      await this.#finder.scan(some, request.limit, now);
      some.forEach(keys => scanned.add(keys));
    }
  }

  /** Asks for no more jobs than were seen, or the claim would search all the lane's keyed jobs for another. */
  async #claimUnkeyed(lanes: readonly LaneKeys[], limit: number, { request, now }: Pass): Promise<TurnsResult> {
    for (const keys of lanes.filter(({ unkeyed }) => unkeyed !== null)) {
      const { since, count } = keys.unkeyed!;
      const asked = { ...request, limit: Math.min(limit, count) };
      const { attempts } = await this.#plain.from(asked, [keys.lane], now, { unkeyedSince: since });
      keys.claimedUnkeyed(attempts.length);
      if (attempts.length > 0) {
        return { attempts, hasMore: !keys.hasAllJobs || lanes.some(({ unkeyed }) => unkeyed) };
      }
    }

    return nothing;
  }

  /** @returns whether it found jobs to start */
  async #sweep({ request, now, keyed }: Pass): Promise<boolean> {
    const lanes = await this.#finder.sweep(keyed, request.limit, now);
    return lanes.some(keys => keys.unkeyed !== null || keys.proposed.length > 0);
  }

  #turnsOf({ request }: Pass, id: string): Turns {
    return new Turns(request.turns ?? this.#turns, id);
  }
}

interface Source {
  readonly locksQueue: boolean;
  readonly claim: (limit: number) => Promise<TurnsResult>;
}

interface TurnsResult {
  readonly attempts: readonly Attempt[];
  /** Whether the lanes may have further jobs that could start now. */
  readonly hasMore: boolean;
}

/** How many statements in a row may start nothing. The next claim continues with the keys that follow. */
const maxMisses = 6;
/** How many jobs a claim may read in order to fill its limit from keys with unequal numbers of jobs. */
const maxCandidates = 1000;

/** Claims from the proposed keys whose turn has come, in lanes of one priority. */
async function claimInTurns(
  deps: StoreDeps,
  request: Pick<ClaimRequest, 'executorId' | 'limit' | 'maxSuspicion'>,
  lanes: readonly LaneKeys[],
  turns: Turns,
  reserved: ReservedKeys,
): Promise<TurnsResult> {
  const { executorId, limit, maxSuspicion } = request;
  const proposals = reserved.without(proposalsOf(lanes));
  const isProposed = new Set(proposals.map(({ key }) => key));
  const due = lanes.length === 1 ? lanes[0]!.dueKeys : lanes.flatMap(({ dueKeys }) => dueKeys).sort(byArrival);
  const waiting = turns.orderOf(due.map(({ key }) => key)).filter(key => isProposed.has(key));

  for (let misses = 0; waiting.length > 0 && misses < maxMisses; misses++) {
    // Executors that go through the same keys in the same order would keep colliding, so skip ahead after a miss.
    const from = misses === 0 ? 0 : offsetOf(executorId, Math.max(1, waiting.length - limit + 1));
    const names = waiting.splice(from, limit);
    const turnOf = new Map(names.map((name, turn) => [name, turn]));
    const keys = proposals.filter(({ key }) => turnOf.has(key)).sort((a, b) => turnOf.get(a.key)! - turnOf.get(b.key)!);
    const depth = depthOf(keys, names.length, limit);

    const started = await claimKeys(deps, { executorId, limit, maxSuspicion, keys, depth });
    const served = started.map(({ key }) => key);
    // A queue's concurrency limit cuts a claim short, and the keys after the cut keep their turns.
    const isCut = keys[0]!.lane.hasConcurrencyLimit && served.length > 0;
    const tried = isCut ? names.slice(0, names.findLastIndex(name => served.includes(name)) + 1) : names;
    const isTried = new Set(tried);
    lanes.forEach(lane => lane.claimed(isTried, served));
    turns.served([...tried, ...served]);

    if (started.length > 0) {
      const isDeeper = ({ key, room }: ProposedKey) =>
        room > depth && served.filter(each => each === key).length >= depth;
      const hasMore = waiting.length > 0 || lanes.some(lane => !lane.hasAllKeys) || keys.some(isDeeper);
      return { attempts: started.map(({ attempt }) => attempt), hasMore };
    }
  }

  return { attempts: [], hasMore: waiting.length > 0 };
}

/** Whether at least `count` different keys are proposed. */
function hasProposals(lanes: readonly LaneKeys[], count: number): boolean {
  const keys = new Set<string>();
  return lanes.some(({ proposed }) => proposed.some(({ key }) => keys.add(key).size >= count));
}

/** `flatMap` takes several times as long. */
function proposalsOf(lanes: readonly LaneKeys[]): ProposedKey[] {
  const proposals: ProposedKey[] = [];
  lanes.forEach(({ proposed }) => proposals.push(...proposed));

  return proposals;
}

/** How many jobs to read per key and lane: enough to fill the claim if the other keys have one job each. */
function depthOf(keys: readonly ProposedKey[], distinct: number, limit: number): number {
  const room = keys.reduce((most, key) => Math.max(most, key.room), 1);
  return Math.min(room, limit - distinct + 1, Math.ceil(Math.max(2 * limit, maxCandidates) / keys.length));
}

/** A number below `count` that differs between executors. */
function offsetOf(executorId: string, count: number): number {
  return [...executorId].reduce((hash, character) => (hash * 31 + character.charCodeAt(0)) % 1_000_003, 0) % count;
}

interface KeyedAttempt {
  readonly key: string;
  readonly attempt: Attempt;
}

type UndatedClaim = Omit<KeyClaim, 'now'>;

/**
 * Locks the proposed keys and starts as many of their jobs as their limits allow. The lanes are either all in one queue
 * with a concurrency limit, whose row is locked first, or in queues without one.
 *
 * The clock is read after the waits for a connection and for locks: a start that is dated too early would leave the rate
 * limit's period early.
 *
 * @returns the attempts in the order of their turns
 */
async function claimKeys(deps: StoreDeps, claim: UndatedClaim): Promise<KeyedAttempt[]> {
  const { queue, hasConcurrencyLimit } = claim.keys[0]!.lane;
  const limitedQueue = hasConcurrencyLimit ? queue : null;
  let now = 0;
  const dated = (): KeyClaim => ({ ...claim, now: (now = deps.clock.now()) });
  const rows =
    (await inBatch(deps, claim, limitedQueue, dated)) ?? (await inTransaction(deps, claim, limitedQueue, dated));

  return inTurns(rows, claim).map(row => {
    const hasRate = claim.keys.some(({ key, hasRate }) => hasRate && key === row.limit_key);
    const attempt = deps.held.start(row, { executorId: claim.executorId, now, hasRate }, hasConcurrencyLimit);

    return { key: row.limit_key!, attempt };
  });
}

/**
 * Claims in one round trip, so that no key is locked while the server waits for this process.
 *
 * @returns null if the claim needs a transaction
 */
async function inBatch(
  { session, dialect }: StoreDeps,
  { keys }: UndatedClaim,
  limitedQueue: string | null,
  dated: () => KeyClaim,
): Promise<StartedRow[] | null> {
  const { claimInBatch } = dialect.keys;
  const runBatch = claimInBatch && (await session.batchRunner?.());
  const mayWaitWhenDated = limitedQueue !== null || !runBatch?.buildsOnConnection;
  if (!runBatch || (mayWaitWhenDated && keys.some(({ hasRate }) => hasRate))) {
    return null;
  }

  try {
    return await runBatch(() => claimInBatch(session.tables, dated(), limitedQueue));
  } catch (error) {
    if (!isLockTimeout(error)) {
      throw error;
    }
    // Wait for a queue, as other claims do, but not for a transaction that is inserting the row of one key.
    return limitedQueue === null ? [] : null;
  }
}

function inTransaction(
  { session, dialect }: StoreDeps,
  { keys, limit }: UndatedClaim,
  limitedQueue: string | null,
  dated: () => KeyClaim,
): Promise<StartedRow[]> {
  return withIdleTimeout(session, dialect, async run => {
    const within = sessionWithin(session, run);
    const capacities = limitedQueue === null ? [] : (await freeCapacities(within, dialect, [limitedQueue])).values();
    const room = Math.min(limit, ...capacities);
    if (room === 0) {
      return [];
    }

    const locked = await dialect.keys.lockKeys(run, session.tables, keys);
    return locked.length === 0 ? [] : dialect.keys.claimJobs(within, { ...dated(), keys: locked, limit: room });
  });
}

/** Sorts started jobs: the first of each key, then the second of each. */
function inTurns(rows: StartedRow[], { keys }: UndatedClaim): StartedRow[] {
  const next = new Map<unknown, number>(keys.map(({ key }, turn) => [key, turn]));

  return rows
    .sort(byClaimOrder)
    .map(row => {
      const turn = next.get(row.limit_key)!;
      next.set(row.limit_key, turn + keys.length);
      return { row, turn };
    })
    .sort((a, b) => a.turn - b.turn)
    .map(({ row }) => row);
}

/**
 * The keys whose next room belongs to a higher priority. A claim sends a statement for each priority, so a key that was
 * full or locked for a high one may be free when the claim gets to a low one.
 */
class ReservedKeys {
  readonly #priorities = new Map<string, number>();

  /** Call when a claim has started what it can in these lanes, and goes on to a lower priority. */
  add(lanes: readonly LaneKeys[]): void {
    for (const { lane, waitingKeys } of lanes) {
      for (const id of waitingKeys.map(key => idOf(key, lane))) {
        this.#priorities.set(id, Math.max(lane.priority, this.#priorities.get(id) ?? -Infinity));
      }
    }
  }

  without(proposals: ProposedKey[]): ProposedKey[] {
    const isFree = ({ key, lane }: ProposedKey) =>
      lane.priority >= (this.#priorities.get(idOf(key, lane)) ?? -Infinity);
    return this.#priorities.size === 0 ? proposals : proposals.filter(isFree);
  }
}

/** Includes the limits, because a key that is full for one definition may have room for another. */
function idOf(key: string, { limit }: KeyedLane): string {
  return JSON.stringify([key, limit]);
}
