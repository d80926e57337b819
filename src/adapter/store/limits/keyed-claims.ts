import type { Micros } from '../../../core/basics/time.ts';
import type { Attempt } from '../../../core/contracts/attempt.ts';
import type { TurnsRequest, TurnOrders } from '../../../core/contracts/limit-store.ts';
import type { PollAnswer, QueueClaimRequest } from '../../../core/contracts/store.ts';
import type { StoreHint } from '../../../core/contracts/store-hint.ts';
import { maxLanes } from '../claims/lane-cache.ts';
import type { LaneClaims } from '../claims/lane-claims.ts';
import { earliest, type PolledLane } from '../claims/polled-lane.ts';
import type { StoreDeps } from '../store-deps.ts';
import { claimInTurns, hasProposals, type TurnsResult } from './claim-in-turns.ts';
import type { DefinedLimits } from './defined-limits.ts';
import { KeyFinder, sweepInterval } from './key-finder.ts';
import { soonest, type LaneKeys } from './lane-keys.ts';
import { ReservedKeys } from './reserved-keys.ts';
import { Turns } from '../../../core/stores/turns.ts';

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
  isBusy(now: Micros): boolean {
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
    if (this.isBusy(now)) {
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
