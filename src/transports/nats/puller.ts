import type { ConsumerMessages, JsMsg } from '@nats-io/jetstream';
import type { Subscription } from '@nats-io/transport-node';
import { settlesWithin, sleep, WakeUp } from '../../core/loops/waiting.ts';
import type { Intake } from '../source.ts';
import type { Durable } from './durable.ts';

/**
 * The longest expiry of a pull request. A request is lost when the server that leads the JetStream consumer fails, and
 * the client notices that only after about this time.
 */
const longestPullMs = 5000;
/** A leader election fails a pull or two. Closing the connection at once would give up the unanswered deliveries. */
const maxFailedPulls = 3;
const retryMs = 500;
const lastPullMs = 250;
const roundTripMs = 1000;

/** Pulls messages from a durable consumer while this process has free capacity, within the durable's limits. */
export class Puller {
  readonly #durable: Durable;
  readonly #intake: Intake<JsMsg>;
  readonly #take: (message: JsMsg) => void;
  readonly #ended = new AbortController();
  readonly #changed = new WakeUp();
  #request: ConsumerMessages | null = null;
  #pulling: Promise<void> = Promise.resolve();

  constructor(durable: Durable, intake: Intake<JsMsg>, take: (message: JsMsg) => void) {
    this.#durable = durable;
    this.#intake = intake;
    this.#take = take;
    intake.onChange(() => this.#changed.notify());
  }

  /** Resolves after `abort()` or `end()`. Rejects if the durable consumer is gone, or pulls keep failing. */
  async run(): Promise<void> {
    const { signal } = this.#ended;
    let failures = 0;

    while (!signal.aborted) {
      this.#changed.clear();
      const freeCapacity = this.#intake.freeCapacity();
      if (freeCapacity <= 0) {
        await this.#changed.wait(null, signal);
        continue;
      }

      try {
        await (this.#pulling = this.#pull(freeCapacity));
        failures = 0;
      } catch (error) {
        if (signal.aborted) return;
        // The limits may have changed, or the consumer may be gone.
        await this.#durable.refresh();
        if (++failures === maxFailedPulls) throw error;
        await sleep(retryMs, signal);
      }
    }
  }

  abort(): void {
    this.#ended.abort();
  }

  /**
   * Stops pulling without losing a message in flight, which would be redelivered only after `ack_wait`, behind later
   * messages with its key. Never rejects.
   */
  async end(): Promise<void> {
    this.abort();
    // With a backlog, the server is filling the open pull request right now, so wait briefly for it to complete.
    if (await settlesWithin(this.#pulling, lastPullMs)) {
      return;
    }

    await settlesWithin(this.#closeRequest(), roundTripMs);
    // Reading the consumer's state makes the server drop the closed pull request. Otherwise the first message that is
    // requeued would be delivered to that request, where nobody receives it.
    await settlesWithin(this.#durable.refresh(), roundTripMs);
  }

  async #pull(freeCapacity: number): Promise<void> {
    const { max_batch: maxBatch, max_expires: maxExpiresNs } = this.#durable.config;
    // The durable's `max_bytes` can be ignored: it limits only requests that ask for a number of bytes.
    this.#request = await this.#durable.consumer.fetch({
      max_messages: Math.min(freeCapacity, maxBatch || Infinity),
      expires: Math.min(longestPullMs, Math.floor((maxExpiresNs || Infinity) / 1e6)),
    });

    for await (const message of this.#request) this.#take(message);
  }

  async #closeRequest(): Promise<void> {
    const request = this.#request as (ConsumerMessages & { sub?: Subscription }) | null;
    // `close()` discards what the server has already sent. The client offers draining only on its subscription.
    await (request?.sub?.drain() ?? request?.close());
    await this.#pulling;
  }
}
