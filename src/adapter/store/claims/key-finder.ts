import { soonest, type Micros } from '../../../core/basics/clock.ts';
import { byArrival } from '../../../core/rules/limit-keys.ts';
import type { KeyedLane, KeyScan, ProposedKey, ScannedRow, SweptRow } from '../../sql/claims/key-statements.ts';
import { maxEndJobs, maxSweptJobs } from '../../sql/claims/keyed.ts';
import type { LanePosition } from '../../sql/dialect.ts';
import { numberOrNull } from '../../sql/job-row.ts';
import { prepared } from '../../sql/statement.ts';
import type { Numeric } from '../../sql/table-rows.ts';
import type { StoreDeps } from '../store-deps.ts';
import { cacheExpiry, isFresh, maxLanes, positionOf } from './lanes.ts';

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
 * Finding a job that may start can therefore take a second for every 20,000 jobs, or 1,000 blocked keys, that are due
 * before it. `runUntilIdle()` and `drain()` read all keys before they end.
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

function idOf({ queue, name, version, priority }: KeyedLane): string {
  return `${priority}\0${queue}\0${name}\0${version}`;
}

function byLane<R extends { readonly lane: Numeric }>(lanes: readonly LaneKeys[], rows: readonly R[]): R[][] {
  const grouped = lanes.map((): R[] => []);
  rows.forEach(row => grouped[Number(row.lane)]!.push(row));

  return grouped;
}

/** Due jobs that have no limit key, because they are older than the definition's `limit`. */
interface UnkeyedJobs {
  readonly since: Micros;
  readonly count: number;
}

/** A key with a due job. */
interface DueKey extends ProposedKey {
  readonly dueAt: Micros;
  /** When a job may start. Null if that depends on another job or on an operator. */
  readonly startsAt: Micros | null;
  readonly isHeldBack: boolean;
}

/** How many keys outside the skip scan's next steps are carried from one scan to the next. */
const maxCarriedKeys = 50;
/** After this many misses in a row, the cause isn't a race but a locked job, which must not block lower priorities. */
const maxKeyRaces = 4;
/** How often a sweep returns to the head of a lane, for jobs without a key that were committed late. */
const sweepCycle: Micros = 60_000_000;

/**
 * What an executor knows about the keys of one lane: the result of the last `scanKeys`, and where the next scan and the
 * next sweep continue. Only latency and fairness depend on it, because claims check the limits under a lock.
 */
export class LaneKeys {
  lane: KeyedLane;
  /** The keys that had a job to start, and that no claim has tried since. */
  proposed: readonly ProposedKey[] = [];
  /** The jobs without a key that no claim has tried since they were found. */
  unkeyed: UnkeyedJobs | null = null;
  /** Whether the last scan saw a due job without a key. */
  hadUnkeyed = false;
  /** When the next job that is scheduled, or blocked by a rate limit, may start. */
  nextDueAt: Micros | null = null;
  /** When the next scheduled job is due, if its key is blocked. The jobs that follow it may have other keys. */
  blockedDueAt: Micros | null = null;
  /** Whether the last scan saw every key with a due job. */
  hasAllKeys = true;
  /** Whether the last scan saw every due job. */
  hasAllJobs = true;
  /** Whether the last scan passed the last key. */
  hasWrapped = false;
  /** Whether the last sweep reached the last due job. */
  isSwept = false;
  #due: readonly DueKey[] = [];
  /** Whether a claim since the last scan has tried a key and started none of its jobs. */
  #hasMissed = false;
  /** The key of each job that the last claim since the scan has started. */
  #started: readonly string[] = [];
  /** How many claims in a row have tried each proposed key, and started none of its jobs. */
  readonly #misses = new Map<string, number>();
  /** The start of the last skip scan, and the keys that it found. */
  #steps: ReadonlyArray<string | null> = [];
  #carried: readonly string[] = [];
  /** The keys that the last sweep found and no scan has read since, of the oldest job first. */
  #unread: string[] = [];
  #sweep: { readonly from: LanePosition | undefined; readonly since: Micros } | null = null;

  constructor(lane: KeyedLane) {
    this.lane = lane;
  }

  /** In `byArrival` order. */
  get dueKeys(): ReadonlyArray<Pick<DueKey, 'key' | 'dueAt'>> {
    return this.#due;
  }

  get isHeldBack(): boolean {
    return this.#due.some(({ isHeldBack }) => isHeldBack);
  }

  /** The keys that may still have due jobs, because they have no room left, or another claim held their lock. */
  get waitingKeys(): string[] {
    const isFull = ({ key, room }: DueKey) => room <= this.#started.filter(each => each === key).length;
    const hasLostRace = ({ key }: DueKey) => (this.#misses.get(key) ?? Infinity) < maxKeyRaces;
    return this.#due.filter(due => isFull(due) || hasLostRace(due)).map(({ key }) => key);
  }

  /** Whether the last scan found a key with a job to start. */
  hadProposals(now: Micros): boolean {
    return this.#due.some(key => mayStart(key, now));
  }

  /** Whether claims have started a job of each key that they tried since the last scan, and it left out further keys. */
  get needsLongerScan(): boolean {
    return !this.hasAllKeys && !this.#hasMissed && this.proposed.length < this.#due.length / 2;
  }

  /**
   * Whether the last scan found all keys of a backlog with room, and claims have started a job of each that they tried.
   * Unless jobs were added, another scan is likely to find the same keys.
   */
  isSteady(now: Micros): boolean {
    const hasAllDueKeys = this.hasAllKeys && !this.hadUnkeyed && (this.nextDueAt ?? Infinity) > now;
    const haveRoom = this.#due.every(key => mayStart(key, now) && !key.hasRate);
    return hasAllDueKeys && haveRoom && !this.hasAllJobs && !this.#hasMissed;
  }

  /** Proposes the keys that have had their turn again. Their claims have inserted their rows. */
  proposeAgain(): void {
    const waiting = new Map(this.proposed.map(proposal => [proposal.key, proposal]));
    this.proposed = this.#due.map(due => waiting.get(due.key) ?? (due.hasRow ? due : { ...due, hasRow: true }));
  }

  /** @param started the key of each job that the claim has started */
  claimed(tried: ReadonlySet<string>, started: readonly string[]): void {
    for (const { key } of this.proposed) {
      if (tried.has(key)) this.#misses.set(key, (this.#misses.get(key) ?? 0) + 1);
    }
    started.forEach(key => this.#misses.delete(key));
    this.proposed = this.proposed.filter(({ key }) => !tried.has(key));
    this.#hasMissed ||= new Set(started).size < tried.size;
    this.#started = started;
  }

  /** Whether the last scan found no job to start, but left out keys that may have one. */
  needsKeys(now: Micros): boolean {
    return !this.hasAllKeys && !this.hadProposals(now);
  }

  /** Whether a scan should read more of the last sweep's keys before the next sweep. */
  hasUnread(now: Micros): boolean {
    return this.#unread.length > 0 && this.needsKeys(now);
  }

  takeUnread(count: number): string[] {
    return this.#unread.splice(0, count);
  }

  /** A queue's concurrency limit may cut a claim short, so only an empty claim shows that the jobs are gone. */
  claimedUnkeyed(started: number): void {
    const { since, count } = this.unkeyed!;
    this.unkeyed = started > 0 && count > started ? { since, count: count - started } : null;
  }

  /**
   * The next scan continues at the first key that still waits for its turn. If the scans find few jobs among many keys,
   * it also reads the keys that are likely to be next.
   *
   * @param ended keys of which a job has ended recently
   */
  nextScan(ended: Iterable<string>, limit: number, now: Micros): KeyScan['lanes'][number] {
    const waiting = new Set<string | null>(this.proposed.map(({ key }) => key));
    const next = this.#steps.findIndex((key, step) => step > 0 && waiting.has(key));
    const isSparse = !this.hasAllKeys && this.#due.filter(key => mayStart(key, now)).length < limit;

    return {
      lane: this.lane,
      after: this.#steps.at(next < 0 ? -1 : next - 1) ?? null,
      keys: isSparse ? [...this.#carried, ...ended] : [],
    };
  }

  /** @param rows this lane's rows of `scanKeys` */
  scanned(after: string | null, rows: readonly ScannedRow[], now: Micros): void {
    const ofKind = (kind: ScannedRow['kind']) => rows.filter(row => row.kind === kind);
    const keys = ofKind('key').filter(row => row.due_at !== null);
    const steps = keys.filter(row => row.n !== null).sort((a, b) => Number(a.n) - Number(b.n));
    const isUnfinished = ofKind('unfinished').length > 0;

    this.#due = keys
      .filter(row => Number(row.due_at) <= now)
      .map(row => toDueKey(row, this.lane, now))
      .sort(byArrival);
    this.#steps = isUnfinished ? [after, ...steps.map(row => row.limit_key!)] : [];
    this.proposed = this.#due.filter(key => mayStart(key, now));
    this.#hasMissed = false;
    this.#started = [];
    for (const missed of this.#misses.keys()) {
      if (!this.proposed.some(({ key }) => key === missed)) this.#misses.delete(missed);
    }
    this.hasAllJobs = ofKind('more').length === 0;
    this.hasAllKeys = this.hasAllJobs || !isUnfinished;
    this.hasWrapped = ofKind('wrapped').length > 0;
    this.hadUnkeyed = ofKind('unkeyed').length > 0;
    this.unkeyed ??= unkeyedOf(ofKind('unkeyed'));
    this.#carried = this.#due
      .filter(({ startsAt }) => startsAt !== null)
      .sort((a, b) => a.startsAt! - b.startsAt!)
      .slice(0, maxCarriedKeys)
      .map(({ key }) => key);

    const [scheduled] = ofKind('scheduled');
    const isBlocked = this.#due.some(due => due.key === scheduled?.limit_key && !mayStart(due, now));
    const times = [
      ...this.#due.map(({ startsAt }) => startsAt),
      ...keys.map(row => Number(row.due_at)),
      isBlocked ? null : numberOrNull(scheduled?.due_at),
    ];
    this.nextDueAt = soonest(times.filter(time => time !== null && time > now));
    this.blockedDueAt = isBlocked ? Number(scheduled!.due_at) : null;
  }

  /** Where the next sweep begins. At the end, it reads only newly due jobs, unless it has to search for keys. */
  nextSweep(now: Micros): LanePosition | undefined {
    const sweep = this.#sweep;
    if (sweep === null || (this.isSwept && (this.needsKeys(now) || Math.abs(now - sweep.since) >= sweepCycle))) {
      this.#sweep = { from: this.lane.first, since: now };
    }

    return this.#sweep!.from;
  }

  /** @param rows this lane's rows of `sweepLanes`, which read at most `jobs` jobs */
  swept(rows: readonly SweptRow[], jobs: number, now: Micros): void {
    const last = rows.find(row => row.next_run_at !== null);
    this.#sweep = { since: this.#sweep!.since, from: last === undefined ? this.#sweep!.from : positionOf(last) };
    this.isSwept = rows.reduce((sum, row) => sum + Number(row.n), 0) < jobs;
    this.unkeyed = both(this.unkeyed, unkeyedOf(rows.filter(row => row.limit_key === null)));

    const keys = this.needsKeys(now) ? rows.filter(row => row.limit_key !== null) : [];
    this.#unread = keys.sort(byDueAt).map(row => row.limit_key!);
  }
}

function toDueKey(row: ScannedRow, lane: KeyedLane, now: Micros): DueKey {
  const readyAt = numberOrNull(row.ready_at);
  const isPaused = row.is_full === null;
  const waitsForJob = Boolean(row.is_full) || readyAt === null;

  return {
    key: row.limit_key!,
    lane,
    room: Number(row.room),
    hasRow: Boolean(row.has_row),
    hasRate: Boolean(row.has_rate),
    dueAt: Number(row.due_at),
    startsAt: isPaused || waitsForJob ? null : Math.max(readyAt, Number(row.next_start_at ?? 0)),
    // The first job of an ordered key may be cancelled before it is due.
    isHeldBack: !isPaused && (waitsForJob || readyAt > now),
  };
}

function mayStart({ room, startsAt }: DueKey, now: Micros): boolean {
  return room > 0 && startsAt !== null && startsAt <= now;
}

function unkeyedOf(rows: Array<ScannedRow | SweptRow>): UnkeyedJobs | null {
  const [first] = rows.sort(byDueAt);
  return first === undefined ? null : { since: Number(first.due_at), count: Number(first.n) };
}

/** A sweep doesn't return to its jobs, so they are added to those that still wait. */
function both(a: UnkeyedJobs | null, b: UnkeyedJobs | null): UnkeyedJobs | null {
  return a && b ? { since: Math.min(a.since, b.since), count: a.count + b.count } : (a ?? b);
}

function byDueAt(a: ScannedRow | SweptRow, b: ScannedRow | SweptRow): number {
  return Number(a.due_at) - Number(b.due_at);
}
