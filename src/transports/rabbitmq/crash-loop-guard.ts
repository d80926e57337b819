import { settlesWithin, sleep } from '../../core/loops/waiting.ts';
import type { CounterAccess } from '../../unit-of-work/broker-call.ts';

/** So many subscriptions in a row, or redeliveries of a message, indicate a crash loop. */
export const loopLength = 5;
/** Enough to store a whole prefetch of messages that are near their delivery limit. */
const provenAfterMs = 10_000;
const resetMs = 1000;

/**
 * Keeps processes that end right after their start from using up the deliveries of all prefetched messages. Each counts
 * its subscription beforehand, because it may not live to see a delivery. After several, a consumer must first survive.
 */
export class CrashLoopGuard {
  /** Random, so that no process with a fixed lifetime always ends just after its subscription. */
  readonly #trustedAt = performance.now() + 15_000 + Math.random() * 15_000;
  #counted: CounterAccess | undefined;

  /** Whether the consumer may subscribe now. Rejects if the database fails. */
  async admit(counter: CounterAccess, ended: AbortSignal): Promise<boolean> {
    if (performance.now() < this.#trustedAt && (await counter.read()) >= loopLength) return false;

    await (this.#counted = counter).add();
    void sleep(provenAfterMs, ended).then(() => (ended.aborted ? undefined : this.reset()));
    return true;
  }

  /** Never rejects. */
  async reset(): Promise<void> {
    const counter = this.#counted;
    this.#counted = undefined;
    if (counter !== undefined) await settlesWithin(counter.reset(), resetMs);
  }
}
