import type { Micros } from '../../../core/basics/time.ts';
import { byArrival } from '../../../core/stores/turns.ts';
import type { KeyedLane, KeyScan, ProposedKey } from '../../sql/claims/key-statements.ts';
import type { LanePosition } from '../../sql/dialect.ts';
import { numberOrNull } from '../../sql/job-row.ts';
import type { Row } from '../../sql/statement.ts';
import { positionOf } from '../claims/polled-lane.ts';

/** Due jobs that have no limit key, because they are older than the definition's `limit` or come from an older release. */
export interface UnkeyedJobs {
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
  scanned(after: string | null, rows: readonly Row[], now: Micros): void {
    const ofKind = (kind: string) => rows.filter(row => row.kind === kind);
    const keys = ofKind('key').filter(row => row.due_at !== null);
    const steps = keys.filter(row => row.n !== null).sort((a, b) => Number(a.n) - Number(b.n));
    const isUnfinished = ofKind('unfinished').length > 0;

    this.#due = keys
      .filter(row => Number(row.due_at) <= now)
      .map(row => toDueKey(row, this.lane, now))
      .sort(byArrival);
    this.#steps = isUnfinished ? [after, ...steps.map(row => row.limit_key as string)] : [];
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
  swept(rows: readonly Row[], jobs: number, now: Micros): void {
    const last = rows.find(row => row.next_run_at !== null);
    this.#sweep = { since: this.#sweep!.since, from: last === undefined ? this.#sweep!.from : positionOf(last) };
    this.isSwept = rows.reduce((sum, row) => sum + Number(row.n), 0) < jobs;
    this.unkeyed = both(this.unkeyed, unkeyedOf(rows.filter(row => row.limit_key === null)));

    const keys = this.needsKeys(now) ? rows.filter(row => row.limit_key !== null) : [];
    this.#unread = keys.sort(byDueAt).map(row => row.limit_key as string);
  }
}

export function soonest(times: ReadonlyArray<Micros | null>): Micros | null {
  return times.reduce((first, time) => (first === null || (time !== null && time < first) ? time : first), null);
}

function toDueKey(row: Row, lane: KeyedLane, now: Micros): DueKey {
  const readyAt = numberOrNull(row.ready_at);
  const isPaused = row.is_full === null;
  const waitsForJob = Boolean(row.is_full) || readyAt === null;

  return {
    key: row.limit_key as string,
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

function unkeyedOf(rows: Row[]): UnkeyedJobs | null {
  const [first] = rows.sort(byDueAt);
  return first === undefined ? null : { since: Number(first.due_at), count: Number(first.n) };
}

/** A sweep doesn't return to its jobs, so they are added to those that still wait. */
function both(a: UnkeyedJobs | null, b: UnkeyedJobs | null): UnkeyedJobs | null {
  return a && b ? { since: Math.min(a.since, b.since), count: a.count + b.count } : (a ?? b);
}

function byDueAt(a: Row, b: Row): number {
  return Number(a.due_at) - Number(b.due_at);
}
