import { settlesWithin, sleep } from '../../core/loops/waiting.ts';
import type { Intake } from '../source.ts';

/** From this many redeliveries, a message is near its limit: a quorum queue discards it after 20 by default. */
export const nearLimit = 15;
/** So many subscriptions in a row, or redeliveries of a message, indicate a crash loop. */
const loopLength = 5;
/** Two consumers have failed to store a message with so many redeliveries. The remaining ones are for a `safePrefetch`. */
const lastTry = nearLimit + 2;
const safePrefetch = 20;
/** A consumer that has lived this long, and has stored the messages near their limit, is no part of a loop. */
const provenAfterMs = 10_000;
/** Longer than `provenAfterMs`, so that the processes of the loop end before they subscribe. */
const trustedAfterMs = 20_000;
const resetMs = 1000;

/**
 * Keeps crashing processes from using up the deliveries of all prefetched messages. Each counts its subscription beforehand,
 * because it may not live to see a delivery. After several, a consumer must first survive. That doesn't help if receiving
 * causes the crash, so a last try is recorded too, and if it fails, only a small prefetch is admitted. Only an admitted
 * consumer resets the counts, because only it can see that no message is at risk.
 */
export class CrashLoopGuard {
  readonly #trustedAt = performance.now() + trustedAfterMs;
  #admitted: { readonly intake: Intake<never>; isLastTry?: true } | undefined;
  /** How many deliveries of the first prefetch haven't arrived. */
  #missing = 0;
  #isFirst = true;

  /** Returns null if the consumer may subscribe to a queue without consumers now, or else why not. Rejects if the database fails. */
  async admit(intake: Intake<never>, prefetch: number, ready: number, ended: AbortSignal): Promise<string | null> {
    const subscriptions = intake.counter('subscriptions');
    if (ready > 0) {
      if (prefetch > safePrefetch && (await intake.counter('last tries').read()) > 0) return failedLastTry;
      if (performance.now() < this.#trustedAt && (await subscriptions.read()) >= loopLength) return crashLoop;
      await subscriptions.add();
    }

    [this.#admitted, this.#missing, this.#isFirst] = [{ intake }, Math.min(ready, prefetch), true];
    if (ready === 0) void this.#reset();
    void this.#resetWhenProven(ended);
    return null;
  }

  /** Call it for each delivery before a stop. A queue delivers returned messages first, so the first one shows any risk. */
  delivered(redeliveries: number): void {
    const admitted = this.#admitted;
    if (this.#isFirst && redeliveries < loopLength) void this.#reset();
    if (admitted !== undefined && !admitted.isLastTry && redeliveries >= lastTry) {
      admitted.isLastTry = true;
      void Promise.allSettled([admitted.intake.counter('last tries').add()]);
    }
    this.#isFirst = false;
    this.#missing--;
  }

  /** Call it after an orderly stop. That stores the messages near their limit, but only those that had arrived. Never rejects. */
  async stopped(): Promise<void> {
    if (this.#missing <= 0) await settlesWithin(this.#reset(), resetMs);
  }

  async #resetWhenProven(ended: AbortSignal): Promise<void> {
    while (this.#admitted !== undefined && !ended.aborted) {
      await sleep(provenAfterMs, ended);
      if (!ended.aborted) await this.#reset();
    }
  }

  /** Has an effect once after each admission, and none while a message is at risk. Never rejects. */
  async #reset(): Promise<void> {
    if (this.#admitted === undefined || this.#admitted.intake.isStoring()) return;

    const { intake } = this.#admitted;
    this.#admitted = undefined;
    await Promise.allSettled(['subscriptions', 'last tries'].map(name => intake.counter(name).reset()));
  }
}

const crashLoop =
  'several consumers in a row have ended right after their start, so a process must run for 20 s before it receives, to spare the delivery limit';
const failedLastTry =
  'several consumers have ended while they held messages that the queue is about to discard, perhaps for lack of memory, so only one with `prefetch: 20` or less receives';
