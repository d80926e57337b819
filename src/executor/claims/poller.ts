import type { Attempt } from '../../core/contracts/attempt.ts';
import type { Clock } from '../../core/basics/clock.ts';
import type { DueLane, DueLanes } from '../../core/contracts/due-lane.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { nextTurn } from '../../core/loops/next-turn.ts';
import type { ClaimAnswer } from '../../core/contracts/job-store.ts';
import { microsOfMs, type Micros } from '../../core/basics/time.ts';
import { Backoff } from '../../core/loops/backoff.ts';
import { LoopHealth } from '../../core/events/loop-health.ts';
import type { Problems } from '../../core/events/problems.ts';
import { retryUntilAborted } from '../../core/loops/retry-until-aborted.ts';
import { RoomWatch } from './room-watch.ts';
import { sleep } from '../../core/loops/sleep.ts';
import { ToldLanes } from './told-lanes.ts';
import { WakeUp } from '../../core/loops/wake-up.ts';

export interface PollerParts {
  /** Resolves with null if claiming isn't allowed now; `wake` is called when it is allowed again. */
  readonly claim: (limit: number, lanes: DueLanes) => Promise<ClaimAnswer | null>;
  /** Starts the handler of a claimed attempt without waiting for it. */
  readonly begin: (attempt: Attempt) => void;
  /** Returns claimed attempts to the queue before their handlers have started. */
  readonly release: (attempts: readonly Attempt[]) => Promise<unknown>;
  /**
   * Ends attempts that the store lists for this executor but that it isn't running. Never called while a claim is in
   * flight.
   */
  readonly reconcile: (hasClaimFailed: boolean) => Promise<unknown>;
  /** Called when claims repeatedly return nothing although a job is due: the store may be rejecting this executor. */
  readonly onVain: () => void;
  /** How many more attempts may begin. */
  readonly freeSlots: () => number;
  readonly pollIntervalMs: number;
  readonly clock: Clock;
  readonly events: Pick<EventStream, 'emit'>;
  readonly problems?: Pick<Problems, 'report' | 'clear'>;
  readonly logger: Logger;
}

const shortestBackOffMs = 50;
/** A larger claim is no cheaper per job and has a higher latency. */
const maxClaim = 500;
/** This many consecutive empty polls are normal when other executors claim the jobs first. */
const commonMisses = 2;
const nothing: ClaimAnswer = Object.freeze({ attempts: [], nextDueAt: null, isHeldBack: false });

interface SentClaim {
  readonly limit: number;
  readonly lanes: DueLanes;
  /** Resolves with null if the claim failed. */
  readonly answer: Promise<ClaimAnswer | null>;
}

/**
 * The claim loop. Claims one job per free slot, up to 500, and starts them immediately. It then sleeps until the next
 * job is due, `wake()` is called, or the poll interval ends; if all slots are taken, until one is free.
 *
 * If a notification names lanes (queue + name + version + priority) during the sleep, the poller claims from them
 * directly, skipping the poll query, and resumes sleeping.
 */
export class Poller {
  readonly #parts: PollerParts;
  readonly #due = new WakeUp();
  readonly #told = new ToldLanes();
  readonly #freed = new WakeUp();
  readonly #room = new RoomWatch(() => this.wake('anywhere'));
  readonly #health: LoopHealth;
  readonly #failures: Backoff;
  /** Backoff for polls that claimed nothing although a job was due, because another transaction holds it. */
  readonly #misses: Backoff;
  /** Whether to reconcile as soon as every claimed attempt has begun. */
  #isInDoubt = false;
  /** Never reset: a claim whose connection broke may commit after the reconciliation that it triggered. */
  #hasClaimFailed = false;
  /** When the current sleep ends. Until then, jobs are due only if a notification says so. */
  #restsUntil: Micros = 0;

  constructor(parts: PollerParts) {
    this.#parts = parts;
    this.#health = new LoopHealth('claim', parts.events, parts.problems);
    this.#failures = new Backoff(shortestBackOffMs, parts.pollIntervalMs);
    this.#misses = new Backoff(shortestBackOffMs, parts.pollIntervalMs);
  }

  /** Signals that jobs may be due in these lanes. */
  wake(lanes: DueLanes): void {
    this.#told.add(lanes);
    this.#due.notify();
  }

  /** Requests a reconciliation: the store lists an attempt for this executor that it isn't running. */
  doubt(): void {
    this.#isInDoubt = true;
    this.#freed.notify();
    this.wake('anywhere');
  }

  /** An attempt of this executor has ended. */
  slotFreed(): void {
    this.#freed.notify();
    this.#room.endedHere();
  }

  /** `freeSlots` may have grown although no attempt has ended. */
  limitRaised(): void {
    this.#freed.notify();
  }

  /** A job that counted against a concurrency limit has ended in another process. */
  roomMade(): void {
    this.#room.endedElsewhere();
  }

  /** Polls until `stopping` is aborted, then releases unstarted attempts, retrying until `budget` is. Never rejects. */
  async run(stopping: AbortSignal, budget: AbortSignal): Promise<void> {
    while (!stopping.aborted) {
      this.#freed.clear();
      const slots = this.#parts.freeSlots();

      if (this.#isInDoubt) {
        await this.#reconcile(stopping);
      } else if (slots > 0) {
        await this.#poll(slots, stopping, budget);
      } else {
        await this.#freed.wait(null, stopping);
      }
    }

    this.#room.close();
    if (this.#isInDoubt) {
      await this.#giveBack(() => this.#parts.reconcile(this.#hasClaimFailed), budget);
    }
  }

  async #reconcile(stopping: AbortSignal): Promise<void> {
    try {
      await this.#parts.reconcile(this.#hasClaimFailed);
      this.#isInDoubt = false;
      // With a free slot, the next claim determines the loop's health instead.
      if (this.#parts.freeSlots() <= 0) {
        this.#health.worked();
      }
    } catch (error) {
      this.#health.failed(error);
      await sleep(this.#failures.next(), stopping);
    }
  }

  /** Claims jobs for these slots, and pipelines further claims while a full batch fits. */
  async #poll(slots: number, stopping: AbortSignal, budget: AbortSignal): Promise<void> {
    let claim: SentClaim | null = this.#send(slots);

    while (claim !== null) {
      claim = await this.#begin(claim, stopping, budget);
    }
  }

  #send(slots: number): SentClaim {
    this.#due.clear();
    const told = this.#told.take();
    const lanes = this.#restLeftMs > 0 ? told : 'anywhere';
    const limit = Math.min(slots, maxClaim);

    return { limit, lanes, answer: this.#claim(limit, lanes) };
  }

  /** Starts the claimed attempts. @returns the next claim, which is in flight while their handlers run */
  async #begin(claim: SentClaim, stopping: AbortSignal, budget: AbortSignal): Promise<SentClaim | null> {
    const answer = await claim.answer;
    if (answer === null) {
      await sleep(this.#failures.next(), stopping);
      return null;
    }

    const isFull = answer.attempts.length === claim.limit;
    if (isFull) {
      this.#restsUntil = 0;
    }
    const next = isFull && !stopping.aborted ? this.#sendNext(answer.attempts.length) : null;
    if (next !== null) {
      // Yield, so that the handlers started below don't delay sending the next claim.
      await nextTurn();
    }
    if (stopping.aborted) {
      await this.#giveBack(() => this.#parts.release(answer.attempts), budget);
      return next;
    }

    answer.attempts.forEach(attempt => this.#parts.begin(attempt));
    // SQLite is synchronous: yield to the event loop so that timers can fire.
    await nextTurn();
    if (!isFull) {
      await (claim.lanes === 'anywhere' ? this.#rest(answer, stopping) : this.#restOn(answer, claim.lanes, stopping));
    }
    return next;
  }

  /** Pipelines only a full batch: once the claimed attempts have started, many more slots may be free. */
  #sendNext(unbegun: number): SentClaim | null {
    const slots = this.#parts.freeSlots() - unbegun;
    return slots >= maxClaim && !this.#isInDoubt ? this.#send(slots) : null;
  }

  async #rest(answer: ClaimAnswer, stopping: AbortSignal): Promise<void> {
    const restMs = this.#restMs(answer);

    this.#restsUntil = this.#parts.clock.now() + microsOfMs(restMs);
    if (restMs > 0) {
      await this.#due.wait(restMs, stopping);
    }
  }

  /**
   * Resumes the sleep after a claim from notified lanes. If it returned fewer jobs than notified (another executor has
   * them, or a concurrency limit or pause blocks them), requests a full poll instead.
   */
  async #restOn(answer: ClaimAnswer, lanes: readonly DueLane[], stopping: AbortSignal): Promise<void> {
    const restMs = this.#restLeftMs;

    if (answer.attempts.length < lanes.reduce((sum, { count }) => sum + count, 0)) {
      this.#told.add('anywhere');
    } else if (restMs > 0) {
      await this.#due.wait(restMs, stopping);
    }
  }

  /** The remaining sleep. A clock that was set back must not prolong it: only a poll finds jobs that become due. */
  get #restLeftMs(): number {
    const { clock, pollIntervalMs } = this.#parts;
    const leftMs = Math.ceil((this.#restsUntil - clock.now()) / 1000);

    return leftMs <= pollIntervalMs ? leftMs : 0;
  }

  async #claim(limit: number, lanes: DueLanes): Promise<ClaimAnswer | null> {
    try {
      this.#room.claiming();
      const answer = await this.#parts.claim(limit, lanes);
      if (answer === null) {
        // No query was sent, so the loop's health is unchanged.
        return nothing;
      }
      if (lanes === 'anywhere') {
        this.#room.claimed(answer);
      }
      this.#failures.reset();
      this.#health.worked();

      return answer;
    } catch (error) {
      this.#hasClaimFailed = true;
      this.#isInDoubt = true;
      this.#told.add('anywhere');
      this.#health.failed(error);

      return null;
    }
  }

  async #giveBack(release: () => Promise<unknown>, budget: AbortSignal): Promise<void> {
    try {
      await retryUntilAborted(release, budget);
    } catch (error) {
      this.#parts.logger.error(
        { event: 'release_failed', error },
        'could not release claimed jobs before shutdown; they stay running until they are recovered',
      );
    }
  }

  #restMs({ attempts, nextDueAt }: ClaimAnswer): number {
    const { clock, pollIntervalMs } = this.#parts;
    if (attempts.length > 0) {
      this.#misses.reset();
    }
    if (nextDueAt === null) {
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
      this.#parts.onVain();
    }
    return this.#misses.next();
  }
}
