import { settlesWithin, sleep } from '../../core/loops/waiting.ts';
import type { Intake } from '../source.ts';

type Counter = Intake<never>['subscriptions'];

/** So many subscriptions in a row, or redeliveries of a message, indicate a crash loop. */
const loopLength = 5;
/** Enough to store a whole prefetch of messages that are near their delivery limit. */
const provenAfterMs = 10_000;
/** Longer than `provenAfterMs`, so that the processes of the loop end before they subscribe. */
const trustedAfterMs = 20_000;
const resetMs = 1000;

/**
 * Keeps processes that end right after their start from using up the deliveries of all prefetched messages. Each counts
 * its subscription beforehand, because it may not live to see a delivery. After several, a consumer must first survive.
 * Only an admitted consumer resets the count, because only it can see that no message is at risk.
 */
export class CrashLoopGuard {
  readonly #trustedAt = performance.now() + trustedAfterMs;
  #counter: Counter | undefined;
  #ready = 0;
  #received = 0;

  /** Whether the consumer may subscribe to a queue without consumers now. Rejects if the database fails. */
  async admit(counter: Counter, readyMessages: number, ended: AbortSignal): Promise<boolean> {
    if (readyMessages > 0 && performance.now() < this.#trustedAt && (await counter.read()) >= loopLength) return false;

    [this.#counter, this.#ready, this.#received] = [counter, readyMessages, 0];
    if (readyMessages > 0) await counter.add();
    else void this.#reset();
    void sleep(provenAfterMs, ended).then(() => (ended.aborted ? undefined : this.#reset()));
    return true;
  }

  /** Call it for each delivery before a stop. A queue delivers returned messages first, so the first one shows any risk. */
  delivered(redeliveries: number): void {
    if (this.#received++ === 0 && redeliveries < loopLength) void this.#reset();
  }

  /** Call it after an orderly stop. That stores the messages near their limit, but only those that had arrived. Never rejects. */
  async stopped(prefetch: number): Promise<void> {
    if (this.#received >= Math.min(this.#ready, prefetch)) await settlesWithin(this.#reset(), resetMs);
  }

  /** Has an effect once after each admission. Never rejects. */
  async #reset(): Promise<void> {
    const counter = this.#counter;
    this.#counter = undefined;
    await counter?.reset().catch(() => {});
  }
}
