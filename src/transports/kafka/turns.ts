import type { Assignment } from './assignments.ts';
import type { KafkaConfig } from './properties.ts';

/** A turn lasts until the consumer has read this weight, so that a slow one doesn't mostly fetch what it discards. */
const turnWeight = 500;
const minTurnMs = 1500;
const maxTurnMs = 10_000;
/** Covers the delays of librdkafka's timers. */
const marginMs = 50;
/** How long the next backlog may take to deliver, after which all others resume. */
const headStartMs = 400;
/** While all its partitions are paused, a broker's thread in librdkafka sleeps this long at a time. */
const sleepMs = 1000;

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
  /**
   * The backlogs that have delivered nothing since they were given a turn, in that order. They don't pause: the client may
   * be skipping an aborted transaction or waiting for a slow fetch, and would start again at its last delivered record.
   */
  #undelivered: Assignment[] = [];
  #isQueueEmpty = false;
  #isSuspended = false;
  /** How late the client may notice that a partition has resumed. */
  #wakeMs = 0;
  /** The backlog whose turn it is, until it delivers a record. */
  #unserved: Assignment | undefined;
  #missedTurns = 0;
  /** The quiet partitions that skip this turn. The lag that this adds doesn't make them backlogs. */
  #skipped: Assignment[] = [];
  #next: Assignment | undefined;
  #stepAt = Infinity;
  /** How many known records of the quiet partitions are still to come. */
  #quietLag = 0;
  /** Null until its first record. */
  #turn: { readonly startedAt: number; count: number; weight: number } | null = null;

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

  get #isQuietStep(): boolean {
    return this.#next !== undefined && this.#waiting.has(this.#next);
  }

  isWaiting(assignment: Assignment): boolean {
    return this.#isSuspended ? !this.#undelivered.includes(assignment) : this.#waiting.has(assignment);
  }

  onRecord(assignment: Assignment, weight: number, now: number): void {
    assignment.turnAt = now;
    if (assignment === this.#unserved && !this.#waiting.has(assignment)) this.#unserved = undefined;
    // The later ones may only have waited for this one's fetch.
    if (this.#undelivered.includes(assignment)) this.#undelivered.splice(this.#undelivered.indexOf(assignment));
    this.#turn ??= { startedAt: now, count: 0, weight: 0 };
    this.#turn.count++;
    this.#turn.weight += weight;

    if (!this.#isQuietStep) {
      if (assignment === this.#next) this.#resumeAll();
    } else if (!this.#waiting.has(assignment) && this.#quietLag-- > 0) {
      this.#stepAt = Infinity;
    }
  }

  /** Call it after the records of each poll. Once the queue is empty, the quiet partitions get time for one more fetch. */
  onPoll(count: number, isQueueEmpty: boolean, now: number): void {
    const isMoreComing = !isQueueEmpty || (this.#quietLag > 0 && count > 0);
    if (this.#isQuietStep && !isMoreComing) this.#stepAt = Math.min(this.#stepAt, now + this.#backoffMs + this.#wakeMs);
    this.#isQueueEmpty = isQueueEmpty;
  }

  isOver(now: number): boolean {
    if (this.#turn === null) return false;

    const wantedMs = this.#turn.weight >= turnWeight ? minTurnMs : maxTurnMs;
    // With longer fetches, the turns are longer too, so that their changes take the same share of the time.
    return now - this.#turn.startedAt >= Math.max(wantedMs, 7 * (this.#backoffMs + this.#fetchWaitMs));
  }

  /** Makes all partitions wait until `end()`. */
  suspend(): void {
    this.#resumeAll();
    this.#isSuspended = true;
  }

  /**
   * Ends a turn that is over. The partitions with a backlog begin to wait.
   *
   * @param partitions those that may be fetched
   * @returns how many records the consumer handles until the next ones arrive, or 0 if nothing waits
   */
  end(partitions: readonly Assignment[], now: number): number {
    const { startedAt, count } = this.#turn!;
    this.#undelivered = this.#undelivered.filter(each => partitions.includes(each));
    const { backlogs, quietLag } = this.#split(partitions, count / 2);
    const unserved = backlogs.find(each => each === this.#unserved);
    this.#missedTurns = unserved ? this.#missedTurns + 1 : 0;
    // Partitions with a small lag can still take whole turns, if their traffic keeps pace. They then skip one.
    const overdue = this.#missedTurns >= (this.#isSuspended ? 1 : 2);
    this.#skipped = overdue ? partitions.filter(each => !backlogs.includes(each)) : [];
    this.#wakeMs = this.#isSuspended ? sleepMs : 0;
    this.#isSuspended = false;
    this.#turn = null;
    this.#unserved = undefined;
    this.#resumeAll();
    if (partitions.length < 2 || backlogs.length === 0) return 0;

    const waiting = overdue ? partitions.filter(each => !this.#undelivered.includes(each)) : backlogs;
    for (const each of waiting) this.#waiting.add(each);
    this.#next = unserved ?? backlogs.reduce((oldest, each) => (each.turnAt < oldest.turnAt ? each : oldest));
    this.#unserved = this.#next;
    this.#quietLag = quietLag;
    if (overdue || waiting.length === partitions.length) this.#stepAt = now;

    return Math.ceil((count * (this.#backoffMs + this.#fetchWaitMs)) / (now - startedAt));
  }

  /** Lets the next backlog resume, and returns it. All others resume at its first record, or at the following call. */
  step(now: number): Assignment | undefined {
    const next = this.#next;
    if (next !== undefined && this.#waiting.delete(next)) {
      // A partition that can't deliver must not get every turn.
      next.turnAt = now;
      this.#stepAt = now + this.#fetchWaitMs + headStartMs + this.#wakeMs;
      return next;
    }

    // Behind a full queue, it hasn't been fetched.
    if (next !== undefined && this.#isQueueEmpty) this.#undelivered.push(next);
    this.#resumeAll();
    return undefined;
  }

  /** The quiet partitions are those with the smallest lags, up to `maxQuietLag` records in all. */
  #split(partitions: readonly Assignment[], maxQuietLag: number): { backlogs: Assignment[]; quietLag: number } {
    const byLag = partitions
      .map(each => ({
        each,
        lag: this.#undelivered.includes(each) || this.#skipped.includes(each) ? 0 : this.#lagOf(each),
      }))
      .sort((a, b) => a.lag - b.lag);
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
