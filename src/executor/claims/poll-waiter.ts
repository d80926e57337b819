import { microsOfMs, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { DueLane, DueLanes } from '../../core/contracts/claims.ts';
import type { ClaimAnswer } from '../../core/contracts/job-store.ts';
import type { NotifiedClaimAnswer, PollAnswer } from '../../core/contracts/store.ts';
import { Backoff, sleep, WakeUp } from '../../core/loops/waiting.ts';
import { mergedLanes } from '../../core/rules/claim-rules.ts';

export interface PollWaiterParts {
  /**
   * Called when claims repeatedly return nothing although a job is due: the store may have declared this executor dead.
   */
  readonly onEmptyClaims: () => void;
  readonly pollIntervalMs: number;
  readonly clock: Clock;
}

/** What the claim loop waits for before its next step. */
export type Wait =
  /** A free slot (unit of the executor's `concurrency`). */
  | { readonly kind: 'slot' }
  /** A notification, for at most `ms`. */
  | { readonly kind: 'notification'; readonly ms: number }
  /** The delay after an error. Notifications don't shorten it. */
  | { readonly kind: 'backoff'; readonly ms: number };

type State =
  /**
   * Jobs may be due in any lane (queue + name + version + priority), so the next claim runs the poll query, which finds
   * the lanes with due jobs.
   */
  | { readonly kind: 'polling' }
  /** A poll has left nothing to claim. Until `until`, jobs are due only where a notification says so. */
  | { readonly kind: 'idle'; readonly until: Micros };

const polling: State = { kind: 'polling' };
const shortestBackoffMs = 50;
/** A claim holds the locks of its keys for a few milliseconds. */
const shortestContentionMs = 2;
/** This many consecutive empty polls are normal when other executors claim the jobs first. */
const commonMisses = 2;
/**
 * How soon a poll follows a claim that missed notified jobs. Normally another executor has them, but its claim may roll
 * back, another transaction may have locked them, or the store may have declared this executor dead.
 */
const recheckMs = 1000;

/**
 * Decides when the next claim is sent, and for which lanes.
 *
 * After a poll that leaves slots free, the executor is idle until the next job is due or the poll interval ends. If a
 * notification names lanes meanwhile, the claim goes to them directly, skipping the poll query, and the idle time
 * continues.
 */
export class PollWaiter {
  readonly #parts: PollWaiterParts;
  readonly #notified = new NotifiedLanes();
  readonly #jobDue = new WakeUp();
  readonly #slotFree = new WakeUp();
  readonly #capacity = new CapacityWatch(() => this.wake('anywhere'));
  readonly #failures: Backoff;
  /** Backoff for polls that claimed nothing although a job was due, because another transaction holds it. */
  readonly #misses: Backoff;
  /** Backoff for polls that claimed nothing because other claims held the keys. */
  readonly #contentions: Backoff;
  #state = polling;

  constructor(parts: PollWaiterParts) {
    this.#parts = parts;
    this.#failures = new Backoff(shortestBackoffMs, parts.pollIntervalMs);
    this.#misses = new Backoff(shortestBackoffMs, parts.pollIntervalMs);
    this.#contentions = new Backoff(shortestContentionMs, parts.pollIntervalMs);
  }

  /** Signals that jobs may be due in these lanes. */
  wake(lanes: DueLanes): void {
    this.#notified.add(lanes);
    this.#jobDue.notify();
  }

  /** Ends a wait for a slot. */
  wakeForSlot(): void {
    this.#slotFree.notify();
  }

  jobEndedHere(): void {
    this.#slotFree.notify();
    this.#capacity.endedHere();
  }

  jobEndedElsewhere(): void {
    this.#capacity.endedElsewhere();
  }

  /** Consumes the notifications so far, and returns the lanes for a claim of up to `limit` jobs that is sent now. */
  takeLanes(limit: number): DueLanes {
    this.#jobDue.clear();
    this.#capacity.claiming();
    const notified = this.#notified.take();

    return this.#idleLeftMs > 0 && this.#maySkipPoll(notified, limit) ? notified : 'anywhere';
  }

  /** Call after each successful claim. Resets the backoffs, and notes whether a concurrency limit blocks jobs. */
  claimed(lanes: DueLanes, answer: PollAnswer): void {
    if (lanes === 'anywhere') {
      this.#capacity.claimed(answer);
    }
    if (answer.attempts.length > 0) {
      this.#misses.reset();
    }
    if (answer.attempts.length > 0 || (lanes === 'anywhere' && !answer.isContended)) {
      this.#contentions.reset();
    }
    this.#failures.reset();
  }

  /** The claim consumed notifications whose jobs may still be queued, so the next one must poll. */
  claimFailed(): void {
    this.#notified.add('anywhere');
  }

  /** A claim has reached its limit, so more jobs may be due. */
  backlogFound(): void {
    this.#state = polling;
  }

  /** Call it right after finding no free slot: slots that were freed earlier don't end this wait. */
  afterNoSlot(): Wait {
    this.#slotFree.clear();
    return { kind: 'slot' };
  }

  afterError(): Wait {
    return { kind: 'backoff', ms: this.#failures.next() };
  }

  /** @returns null if the next claim should follow at once */
  afterPartialClaim(lanes: DueLanes, answer: PollAnswer): Wait | null {
    const ms = lanes === 'anywhere' ? this.#startIdling(answer) : this.#resumeIdling(lanes, answer);
    return ms > 0 ? { kind: 'notification', ms } : null;
  }

  wait(wait: Wait, stopping: AbortSignal): Promise<void> {
    switch (wait.kind) {
      case 'slot':
        return this.#slotFree.wait(null, stopping);
      case 'notification':
        return this.#jobDue.wait(wait.ms, stopping);
      case 'backoff':
        return sleep(wait.ms, stopping);
    }
  }

  close(): void {
    this.#capacity.close();
  }

  /**
   * Whether a claim may go to the notified lanes directly. Their jobs must be due by this process's clock, or a poll has
   * to find out when they are. They must also leave a slot free: a job with a higher priority or an earlier due time,
   * whose notification is late or lost, would otherwise wait until one of them ends.
   */
  #maySkipPoll(lanes: DueLanes, limit: number): boolean {
    const now = this.#parts.clock.now();
    return lanes !== 'anywhere' && jobCountOf(lanes) < limit && lanes.every(({ until = now }) => until <= now);
  }

  #startIdling(answer: PollAnswer): number {
    const untilLimitedDueMs = Math.ceil(((answer.limitedDueAt ?? Infinity) - this.#parts.clock.now()) / 1000);
    const ms = Math.min(this.#untilNextPollMs(answer), Math.max(untilLimitedDueMs + 1, 0));
    this.#state = ms > 0 ? { kind: 'idle', until: this.#parts.clock.now() + microsOfMs(ms) } : polling;

    return ms;
  }

  /**
   * Returns the remaining idle time in ms. If the claim returned fewer jobs than were notified, a concurrency limit may
   * have blocked them, so the executor polls now, unless the store has ruled that out. All executors get each
   * notification, so polling after every lost race would double their statements.
   */
  #resumeIdling(lanes: readonly DueLane[], { attempts, isExhausted }: NotifiedClaimAnswer): number {
    if (attempts.length < jobCountOf(lanes) && this.#state.kind === 'idle') {
      const until = Math.min(this.#state.until, this.#parts.clock.now() + microsOfMs(recheckMs));
      this.#state = isExhausted ? { kind: 'idle', until } : polling;
    }

    return this.#idleLeftMs;
  }

  /**
   * The remaining idle time. 0 if it exceeds the poll interval: the clock was then set back, which must not delay the
   * next poll, because only a poll finds jobs that become due.
   */
  get #idleLeftMs(): number {
    if (this.#state.kind === 'polling') {
      return 0;
    }

    const { clock, pollIntervalMs } = this.#parts;
    const leftMs = Math.ceil((this.#state.until - clock.now()) / 1000);

    return leftMs <= pollIntervalMs ? leftMs : 0;
  }

  #untilNextPollMs({ attempts, nextDueAt, isContended }: PollAnswer): number {
    const { clock, pollIntervalMs } = this.#parts;
    if (isContended && attempts.length === 0) {
      const untilDueMs = Math.ceil(((nextDueAt ?? 0) - clock.now()) / 1000);
      return Math.min(this.#contentions.next(), untilDueMs > 0 ? untilDueMs + 1 : Infinity);
    }
    if (nextDueAt === null) {
      this.#misses.reset();
      return pollIntervalMs;
    }

    const untilDueMs = Math.ceil((nextDueAt - clock.now()) / 1000);
    if (untilDueMs > 0) {
      this.#misses.reset();
      // Timers may fire a millisecond early, before the job is due.
      return Math.min(untilDueMs + 1, pollIntervalMs);
    }

    if (attempts.length > 0) {
      return 0;
    }

    if (this.#misses.failures >= commonMisses) {
      this.#parts.onEmptyClaims();
    }
    return this.#misses.next();
  }
}

function jobCountOf(lanes: readonly DueLane[]): number {
  return lanes.reduce((sum, { count }) => sum + count, 0);
}

/** Bounds the buffer: while the executor is too busy to claim jobs, any number of notifications may arrive. */
const maxBuffered = 1000;

/**
 * Buffers the notifications since the last claim: the lanes (queue + name + version + priority) with due jobs, or
 * `'anywhere'` if they are unknown.
 */
export class NotifiedLanes {
  #lanes: DueLane[] = [];
  #mayBeAnywhere = true;

  add(lanes: DueLanes): void {
    if (lanes === 'anywhere' || this.#lanes.length + lanes.length > maxBuffered) {
      this.#mayBeAnywhere = true;
      this.#lanes = [];
    } else if (!this.#mayBeAnywhere) {
      this.#lanes.push(...lanes);
    }
  }

  /** Returns the lanes for the next claim and clears the buffer. Without a notification, returns `'anywhere'`. */
  take(): DueLanes {
    const lanes = this.#mayBeAnywhere || this.#lanes.length === 0 ? 'anywhere' : mergedLanes(this.#lanes);
    this.#lanes = [];
    this.#mayBeAnywhere = false;

    return lanes;
  }
}

/**
 * Tracks whether the concurrency limit of a queue or key is blocking jobs. If so, wakes the poller (the executor's claim loop)
 * whenever a job ends, as that may free capacity. Many executors are notified when a job ends elsewhere, but few get
 * the capacity, so the others back off.
 */
class CapacityWatch {
  readonly #wake: () => void;
  readonly #emptyPolls = new Backoff(10, 250);
  #isHeldBack = false;
  /**
   * A wake-up requested while no job was known to be blocked. It runs if the claim in flight then reports blocked jobs,
   * because that claim may have counted the job that has just ended.
   */
  #postponed: (() => void) | null = null;
  #pauseMs = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(wake: () => void) {
    this.#wake = wake;
  }

  /** A job of this executor has ended. */
  endedHere(): void {
    this.#wakeIfHeldBack(this.#wake);
  }

  /** A notification says that a job has ended, in any process. */
  endedElsewhere(): void {
    this.#wakeIfHeldBack(() => this.#wakeAfterPause());
  }

  /** Call when a claim starts. It sees all jobs that ended earlier, so no deferred wake-up is needed. */
  claiming(): void {
    this.#postponed = null;
  }

  /**
   * Call with the result of each claim that searched all of the executor's queues, but not of a claim limited to the
   * lanes (queue + name + version + priority) that a notification has named.
   */
  claimed({ attempts, isHeldBack }: ClaimAnswer): void {
    this.#isHeldBack = isHeldBack;
    if (isHeldBack && attempts.length === 0) {
      this.#pauseMs = this.#emptyPolls.next();
    } else {
      this.#emptyPolls.reset();
      this.#pauseMs = 0;
    }

    if (isHeldBack) {
      this.#postponed?.();
    }
  }

  /** Stops waking the poller. */
  close(): void {
    this.#isHeldBack = false;
    clearTimeout(this.#timer);
  }

  #wakeIfHeldBack(wake: () => void): void {
    if (this.#isHeldBack) {
      wake();
    } else {
      this.#postponed = wake;
    }
  }

  #wakeAfterPause(): void {
    if (this.#pauseMs === 0) {
      return this.#wake();
    }

    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#wake();
    }, this.#pauseMs);
  }
}
