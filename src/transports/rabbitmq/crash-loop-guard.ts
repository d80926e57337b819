import { settlesWithin, sleep } from '../../core/loops/waiting.ts';
import type { Intake } from '../source.ts';

type Receiver = Pick<Intake<never>, 'subscriptions' | 'isStoring'>;

/** So many subscriptions in a row, or redeliveries of a message, indicate a crash loop. */
const loopLength = 5;
/** A consumer that has lived this long, and has stored the messages near their limit, is no part of a loop. */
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
  #receiver: Receiver | undefined;
  #ready = 0;
  #received = 0;

  /** Whether the consumer may subscribe to a queue without consumers now. Rejects if the database fails. */
  async admit(receiver: Receiver, readyMessages: number, ended: AbortSignal): Promise<boolean> {
    const counter = receiver.subscriptions;
    if (readyMessages > 0 && performance.now() < this.#trustedAt && (await counter.read()) >= loopLength) return false;

    [this.#receiver, this.#ready, this.#received] = [receiver, readyMessages, 0];
    if (readyMessages > 0) await counter.add();
    else void this.#reset();
    void this.#resetWhenProven(ended);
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

  async #resetWhenProven(ended: AbortSignal): Promise<void> {
    while (this.#receiver !== undefined && !ended.aborted) {
      await sleep(provenAfterMs, ended);
      if (!ended.aborted) await this.#reset();
    }
  }

  /** Has an effect once after each admission, and none while a message is at risk. Never rejects. */
  async #reset(): Promise<void> {
    const receiver = this.#receiver;
    if (receiver === undefined || receiver.isStoring()) return;

    this.#receiver = undefined;
    await receiver.subscriptions.reset().catch(() => {});
  }
}
