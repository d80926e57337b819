import type { Assignment } from './assignments.ts';
import type { KafkaConfig } from './properties.ts';

const minTurnMs = 1500;
/**
 * A turn's clock starts after records of this weight or after this time, so that a slow consumer doesn't mostly fetch
 * what it discards.
 */
const leadIn = { weight: 100, ms: 8000 };
/** Covers the delays of librdkafka's timers. */
const marginMs = 50;
/** How long the next backlog may take to deliver, after which all others resume. */
const headStartMs = 400;

interface Turn {
  /** The time of its first record. */
  firstAt?: number;
  count: number;
  weight: number;
  /** When its clock started. */
  startedAt: number;
  /** The records since `startedAt`. */
  timedCount: number;
}

/**
 * Makes the partitions of a group member take turns. librdkafka keeps one queue for all of them. Once that has been
 * full, it asks for them in the same order every time, and the first with a backlog fills each response.
 *
 * Pausing a partition discards its queued records. So at the end of a turn, all partitions with a backlog pause, and
 * they resume in two steps. The queue then fills in this order:
 *
 * 1. the quiet partitions, whose unread records take at most half a turn;
 * 2. the backlog that has waited longest;
 * 3. the other backlogs.
 */
export class Turns {
  readonly #lagOf: (assignment: Assignment) => number;
  /** How long a partition takes to notice that the queue has room. */
  readonly #backoffMs: number;
  /** How long a fetch without records blocks its connection. */
  readonly #fetchWaitMs: number;
  readonly #waiting = new Set<Assignment>();
  #next: Assignment | undefined;
  #stepAt = Infinity;
  #beganAt = -Infinity;
  /** How many known records of the quiet partitions are still to come. */
  #quietLag = 0;
  #turn = newTurn();

  /** @param lagOf how many records of a partition are unread, as of the last fetch that asked for it */
  constructor(config: KafkaConfig, lagOf: (assignment: Assignment) => number) {
    this.#lagOf = lagOf;
    this.#backoffMs = Number(config['fetch.queue.backoff.ms']) + marginMs;
    this.#fetchWaitMs = Number(config['fetch.wait.max.ms']);
  }

  /** When `step()` is due. */
  get stepAt(): number {
    return this.#stepAt;
  }

  /** When a backlog last delivered the first records of its turn. */
  get beganAt(): number {
    return this.#beganAt;
  }

  get #isQuietStep(): boolean {
    return this.#next !== undefined && this.#waiting.has(this.#next);
  }

  isWaiting(assignment: Assignment): boolean {
    return this.#waiting.has(assignment);
  }

  onRecord(assignment: Assignment, weight: number, now: number): void {
    const turn = this.#turn;
    assignment.turnAt = now;
    turn.firstAt ??= now;
    turn.count++;
    turn.weight += weight;
    if (turn.startedAt <= now) turn.timedCount++;
    else if (turn.weight >= leadIn.weight || now - turn.firstAt >= leadIn.ms) turn.startedAt = now;

    if (!this.#isQuietStep) {
      if (assignment === this.#next) this.#stepAt = this.#beganAt = now;
    } else if (!this.#waiting.has(assignment) && this.#quietLag-- > 0) {
      this.#stepAt = Infinity;
    }
  }

  /** Call it when a poll has emptied the client's queue. The quiet partitions then have time to send one more fetch. */
  onEmpty(polledCount: number, now: number): void {
    const isMoreComing = this.#quietLag > 0 && polledCount > 0;
    if (this.#isQuietStep && !isMoreComing) this.#stepAt = Math.min(this.#stepAt, now + this.#backoffMs);
  }

  /** With slower fetches, the turns are longer, so that their changes take the same share of the time. */
  isOver(now: number): boolean {
    return now - this.#turn.startedAt >= Math.max(minTurnMs, 7 * (this.#backoffMs + this.#fetchWaitMs));
  }

  /**
   * Ends the turn. The partitions with a backlog begin to wait.
   *
   * @param partitions those that may be fetched
   * @returns how many records the consumer handles until the next ones arrive, or null if nothing waits
   */
  end(partitions: readonly Assignment[], now: number): number | null {
    const { startedAt, count, timedCount } = this.#turn;
    const { backlogs, quietLag } = this.#split(partitions, count / 2);
    this.#turn = newTurn();
    this.#resumeAll();
    if (partitions.length < 2 || backlogs.length === 0) return null;

    for (const each of backlogs) this.#waiting.add(each);
    this.#next = backlogs.reduce((oldest, each) => (each.turnAt < oldest.turnAt ? each : oldest));
    this.#quietLag = quietLag;
    if (backlogs.length === partitions.length) this.#stepAt = now;

    return Math.ceil((timedCount * (this.#backoffMs + this.#fetchWaitMs)) / (now - startedAt));
  }

  /** Lets the next backlog resume, and returns it. The following call lets all others resume. */
  step(now: number): Assignment | undefined {
    const next = this.#next;
    if (next === undefined || !this.#waiting.delete(next)) return void this.#resumeAll();

    // A partition that can't deliver must not get every turn.
    next.turnAt = now;
    this.#stepAt = now + this.#fetchWaitMs + headStartMs;
    return next;
  }

  /** The quiet partitions are those with the smallest lags, up to `maxQuietLag` records in all. */
  #split(partitions: readonly Assignment[], maxQuietLag: number): { backlogs: Assignment[]; quietLag: number } {
    const byLag = partitions.map(each => ({ each, lag: this.#lagOf(each) })).sort((a, b) => a.lag - b.lag);
    const backlogs: Assignment[] = [];
    let quietLag = 0;
    for (const { each, lag } of byLag) {
      if (quietLag + lag <= maxQuietLag) quietLag += lag;
      else backlogs.push(each);
    }

    return { backlogs, quietLag };
  }

  #resumeAll(): void {
    this.#waiting.clear();
    this.#next = undefined;
    this.#stepAt = Infinity;
  }
}

function newTurn(): Turn {
  return { weight: 0, count: 0, startedAt: Infinity, timedCount: 0 };
}
