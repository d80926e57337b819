import type { Attempt } from '../../core/contracts/attempt.ts';
import type { Clock } from '../../core/basics/clock.ts';
import type { DueLane, DueLanes } from '../../core/contracts/due-lane.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { nextTurn } from '../../core/loops/next-turn.ts';
import type { ClaimAnswer } from '../../core/contracts/job-store.ts';
import { microsOfMs, type Micros } from '../../core/basics/time.ts';
import { BackOff } from '../../core/loops/back-off.ts';
import { LoopHealth } from '../../core/events/loop-health.ts';
import type { Problems } from '../../core/events/problems.ts';
import { persist } from '../../core/loops/persist.ts';
import { RoomWatch } from './room-watch.ts';
import { sleep } from '../../core/loops/sleep.ts';
import { ToldLanes } from './told-lanes.ts';
import { WakeUp } from '../../core/loops/wake-up.ts';

export interface PollerParts {
  /** Null: nothing may be claimed now, and `wake` will tell when it may. */
  readonly claim: (limit: number, lanes: DueLanes) => Promise<ClaimAnswer | null>;
  /** Begins a claimed attempt and returns at once. */
  readonly begin: (attempt: Attempt) => void;
  /** Gives back what was claimed and never began. */
  readonly release: (attempts: readonly Attempt[]) => Promise<unknown>;
  /** Ends attempts that the store lists for this executor and that it doesn't know. Never called while a claim is in flight. */
  readonly reconcile: (hasClaimFailed: boolean) => Promise<unknown>;
  /** Told when claims go on giving nothing although something is due: perhaps they are refused. */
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
/** A larger claim costs no less for each of its jobs, and its answer comes later. */
const maxClaim = 500;
/** So many polls in a row may get nothing because others were faster. */
const commonMisses = 2;
const nothing: ClaimAnswer = Object.freeze({ attempts: [], nextDueAt: null, isHeldBack: false });

interface SentClaim {
  readonly limit: number;
  readonly lanes: DueLanes;
  /** Null: it failed. */
  readonly answer: Promise<ClaimAnswer | null>;
}

/**
 * Claims as many jobs as there are free slots, up to 500, and begins them at once. Sleeps until the next job is due, somebody wakes it,
 * or the poll interval is over; while all slots are taken, until one is free. Woken while it rests by somebody who says where jobs
 * are due, it claims there without a look, and goes on resting.
 */
export class Poller {
  readonly #parts: PollerParts;
  readonly #due = new WakeUp();
  readonly #told = new ToldLanes();
  readonly #freed = new WakeUp();
  readonly #room = new RoomWatch(() => this.wake('anywhere'));
  readonly #health: LoopHealth;
  readonly #failures: BackOff;
  /** Counts polls that got nothing although something was due: somebody else holds it. */
  readonly #misses: BackOff;
  /** Whether to reconcile as soon as every claimed attempt has begun. */
  #isInDoubt = false;
  /** Stays set: a claim whose connection broke may be committed after the reconciliation that it caused. */
  #hasClaimFailed = false;
  /** Nothing that it was not told of is due before. */
  #restsUntil: Micros = 0;

  constructor(parts: PollerParts) {
    this.#parts = parts;
    this.#health = new LoopHealth('claim', parts.events, parts.problems);
    this.#failures = new BackOff(shortestBackOffMs, parts.pollIntervalMs);
    this.#misses = new BackOff(shortestBackOffMs, parts.pollIntervalMs);
  }

  /** Something may be due there. */
  wake(lanes: DueLanes): void {
    this.#told.add(lanes);
    this.#due.notify();
  }

  /** The store lists an attempt for this executor that it doesn't know. */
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

  /** A job that counted for a cap has ended elsewhere. */
  roomMade(): void {
    this.#room.endedElsewhere();
  }

  /** Polls until `stopping` is aborted, and then gives back what it claimed in vain, until the budget is over. Never rejects. */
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
      // Otherwise the claim that follows decides.
      if (this.#parts.freeSlots() <= 0) {
        this.#health.worked();
      }
    } catch (error) {
      this.#health.failed(error);
      await sleep(this.#failures.next(), stopping);
    }
  }

  /** Claims for these slots, and goes on as long as a whole claim more fits. */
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

  /** Begins what was claimed. @returns the next claim, whose answer comes while the handlers are at work */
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
      // Handlers that begin in this one would hold it up.
      await nextTurn();
    }
    if (stopping.aborted) {
      await this.#giveBack(() => this.#parts.release(answer.attempts), budget);
      return next;
    }

    answer.attempts.forEach(attempt => this.#parts.begin(attempt));
    // On SQLite no statement gives way to timers.
    await nextTurn();
    if (!isFull) {
      await (claim.lanes === 'anywhere' ? this.#rest(answer, stopping) : this.#restOn(answer, claim.lanes, stopping));
    }
    return next;
  }

  /** A small one isn't worth it: when these have begun, many slots may be free again. */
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

  /** After a claim of what it was told of: if that gave less, somebody else has the rest, or a cap or a pause holds it back. */
  async #restOn(answer: ClaimAnswer, lanes: readonly DueLane[], stopping: AbortSignal): Promise<void> {
    const restMs = this.#restLeftMs;

    if (answer.attempts.length < lanes.reduce((sum, { count }) => sum + count, 0)) {
      this.#told.add('anywhere');
    } else if (restMs > 0) {
      await this.#due.wait(restMs, stopping);
    }
  }

  /** A clock that was set back must not make it longer: what is due meanwhile is found by a look only. */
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
        // Says nothing about the database.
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
      await persist(release, budget);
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
      // Timers may fire a millisecond early, and would poll in vain.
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
