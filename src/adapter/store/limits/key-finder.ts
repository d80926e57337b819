import type { Micros } from '../../../core/basics/time.ts';
import type { KeyedLane, KeyScan } from '../../sql/claims/key-statements.ts';
import { maxEndJobs, maxSweptJobs } from '../../sql/claims/keyed.ts';
import { prepared, type Row } from '../../sql/statement.ts';
import { cacheExpiry, isFresh, maxLanes } from '../claims/lane-cache.ts';
import type { StoreDeps } from '../store-deps.ts';
import { LaneKeys } from './lane-keys.ts';

/** The shortest time between two sweeps of a lane. */
export const sweepInterval: Micros = 1_000_000;
/** How many keys a statement reads, unless it has so many lanes that each gets only `minSteps`. */
const maxSteps = 1000;
const minSteps = 8;
/** The scan of a backlog finds enough keys for several claims. */
const usualSteps = 100;
/** A backlog with more keys gets longer scans: one that finds all keys can be used for several turns of each. */
const backlogSteps = 300;
/** How much longer than a scan its proposals are used. Keys that a new scan would add have later turns anyway. */
const proposalTtl: Micros = 500_000;
/** How long a lane is remembered after a claim last asked for it. */
const retention: Micros = 120_000_000;

interface Entry {
  readonly keys: LaneKeys;
  usedAt: Micros;
  sweptAt: Micros;
  /** `version` and `additions` are those of the finder when the scan was sent. */
  scan: {
    readonly since: Micros;
    readonly until: Micros;
    readonly version: number;
    readonly additions: number;
  } | null;
}

/**
 * Finds the keys that one executor may claim from, with a bounded number of rows per statement. A scan reads the next
 * keys of each lane. What scans can miss, a sweep finds: it reads the lane's due jobs in order, a part at a time.
 */
export class KeyFinder {
  readonly #deps: StoreDeps;
  readonly #entries = new Map<string, Entry>();
  #version = 0;
  #additions = 0;
  #prunedAt: Micros = 0;

  constructor(deps: StoreDeps) {
    this.#deps = deps;
  }

  /** When a lane should be swept. Null if the scan and the sweep of the claim at `now` have left nothing to find. */
  nextSweepAt(keys: LaneKeys, now: Micros): Micros | null {
    const { sweptAt } = this.#entryOf(keys);
    if (keys.hasAllJobs || (keys.hasAllKeys && keys.isSwept && sweptAt === now)) {
      return null;
    }

    // A sweep in the future means that the clock was set back.
    return sweptAt > now ? now : Math.max(now, sweptAt + sweepInterval);
  }

  /** Call when a key may have got room. */
  changed(): void {
    this.#version++;
  }

  /** Call when jobs may have been added, and so keys. */
  added(): void {
    this.#additions++;
  }

  keysOf(lane: KeyedLane, now: Micros): LaneKeys {
    const entry = this.#entries.get(idOf(lane)) ?? {
      keys: new LaneKeys(lane),
      usedAt: now,
      sweptAt: -Infinity,
      scan: null,
    };
    this.#entries.set(idOf(lane), entry);
    entry.usedAt = now;
    entry.keys.lane = lane;

    return entry.keys;
  }

  /** Forgets the lanes that have had no due job for a while. */
  prune(now: Micros): void {
    if (Math.abs(now - this.#prunedAt) < sweepInterval) {
      return;
    }

    this.#prunedAt = now;
    for (const [id, { usedAt }] of this.#entries) {
      if (Math.abs(now - usedAt) > retention) this.#entries.delete(id);
    }
  }

  /** Whether a lane's last scan is recent enough to claim from its proposals. */
  isFresh(keys: LaneKeys, now: Micros): boolean {
    const { scan } = this.#entryOf(keys);
    return scan !== null && isFresh({ since: scan.since, until: scan.until + proposalTtl }, now);
  }

  /** Whether the keys of a lane's last scan can have another turn, without passing over a key that it didn't find. */
  isRepeatable(keys: LaneKeys, now: Micros): boolean {
    return this.isFresh(keys, now) && this.#entryOf(keys).scan!.additions === this.#additions && keys.isSteady(now);
  }

  /** Whether a lane's last scan is recent and found nothing to start, and there is no sign that this has changed. */
  isBlocked(keys: LaneKeys, now: Micros): boolean {
    const { scan } = this.#entryOf(keys);
    const hasChanged = keys.isHeldBack && scan?.version !== this.#version;
    return (
      scan !== null &&
      isFresh(scan, now) &&
      !hasChanged &&
      !keys.hadProposals(now) &&
      (keys.nextDueAt ?? Infinity) > now
    );
  }

  /** Scans up to `maxLanes` lanes, for a claim of `limit` jobs. */
  async scan(lanes: readonly LaneKeys[], limit: number, now: Micros): Promise<void> {
    const ended = this.#deps.held.endedKeys;
    const scans = lanes.map(keys => keys.nextScan(lanes.length > minSteps ? [] : ended, limit, now));

    const hasBacklog = lanes.some(
      keys => keys.needsLongerScan || (keys.dueKeys.length > usualSteps && keys.isSteady(now)),
    );

    await this.#scan(lanes, scans, Math.max(hasBacklog ? backlogSteps : usualSteps, 2 * limit + 10), limit, now);
  }

  /**
   * Reads the next part of the lanes that have more due jobs than a scan reads, unless their last sweep was less than a
   * second ago. Then it scans the keys that it found, in the lanes that seem to have no job to start. If they are too many
   * for one scan, the next sweeps of that lane only scan the rest.
   *
   * @returns the lanes that it read
   */
  async sweep(lanes: readonly LaneKeys[], limit: number, now: Micros): Promise<LaneKeys[]> {
    const long = lanes.filter(keys => this.nextSweepAt(keys, now) === now);
    const swept = long.sort((a, b) => this.#entryOf(a).sweptAt - this.#entryOf(b).sweptAt || 0).slice(0, maxLanes);
    if (swept.length === 0) {
      return [];
    }

    swept.forEach(keys => (this.#entryOf(keys).sweptAt = now));
    const toRead = swept.filter(keys => !keys.hasUnread(now));
    if (toRead.length > 0) {
      await this.#readJobs(toRead, now);
    }

    const unknown = swept.filter(keys => keys.needsKeys(now));
    const scans = unknown.map(keys => {
      const next = keys.nextScan([], limit, now);
      return { ...next, keys: [...next.keys, ...keys.takeUnread(Math.floor(maxSteps / unknown.length))] };
    });
    if (unknown.length > 0) {
      await this.#scan(unknown, scans, maxSteps, limit, now);
    }

    return swept;
  }

  /**
   * Looks for a job that the scan and the sweep of the claim at `now` may have missed, however long that takes.
   *
   * @returns whether another claim may find one
   */
  async search(lanes: readonly LaneKeys[], limit: number, now: Micros): Promise<boolean> {
    const long = lanes.filter(keys => !keys.hasAllJobs);
    for (const keys of long) {
      // The skip scan continues in the middle of the keys, so it has seen them all when it passes the last one again.
      for (let wraps = 0; wraps < 2 && keys.needsKeys(now); wraps += Number(keys.hasWrapped)) {
        await this.#scan([keys], [keys.nextScan([], limit, now)], maxSteps, limit, now);
      }
      if (keys.hadProposals(now)) {
        return true;
      }
    }

    // A claim of jobs without a key reads the lane until it has found them.
    long.forEach(keys => (keys.unkeyed = { since: keys.lane.first!.nextRunAt, count: limit }));
    return long.length > 0;
  }

  async #readJobs(lanes: readonly LaneKeys[], now: Micros): Promise<void> {
    const { session, dialect } = this.#deps;
    const jobs = Math.floor(maxSweptJobs / lanes.length);
    const positions = lanes.map(keys => ({ lane: keys.lane, from: keys.nextSweep(now) }));
    const rows = byLane(lanes, await session.read(dialect.keys.sweepLanes(session.tables, positions, jobs, now)));

    lanes.forEach((keys, index) => keys.swept(rows[index]!, jobs, now));
  }

  async #scan(
    lanes: readonly LaneKeys[],
    scans: KeyScan['lanes'],
    wanted: number,
    limit: number,
    now: Micros,
  ): Promise<void> {
    const { session, dialect, clock } = this.#deps;
    const steps = Math.max(minSteps, Math.min(wanted, Math.floor(maxSteps / lanes.length)));
    const endJobs = Math.min(Math.max(20, limit), maxEndJobs, Math.ceil(steps / 2));
    const [version, additions] = [this.#version, this.#additions];
    const statement = dialect.keys.scanKeys(session.tables, { lanes: scans, steps, endJobs, now });

    const rows = byLane(lanes, await session.read(prepared(statement)));
    const scan = { since: now, until: cacheExpiry(now, clock.now()), version, additions };
    lanes.forEach((keys, index) => {
      keys.scanned(scans[index]!.after, rows[index]!, now);
      this.#entryOf(keys).scan = scan;
    });
  }

  #entryOf({ lane }: LaneKeys): Entry {
    return this.#entries.get(idOf(lane))!;
  }
}

export function idOf({ queue, name, version, priority }: KeyedLane): string {
  return `${priority}\0${queue}\0${name}\0${version}`;
}

function byLane(lanes: readonly LaneKeys[], rows: readonly Row[]): Row[][] {
  const grouped = lanes.map((): Row[] => []);
  rows.forEach(row => grouped[Number(row.lane)]!.push(row));

  return grouped;
}
