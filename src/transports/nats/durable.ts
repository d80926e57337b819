import type { Consumer, ConsumerConfig, ConsumerInfo, JetStreamClient } from '@nats-io/jetstream';
import { InvalidOptionError } from '../../core/basics/errors.ts';

/** The shortest expiry that the NATS client allows for a pull request, so `max_expires` must not be lower. */
const shortestPullNs = 1e9;
const defaultAckWaitNs = 30e9;

/** A durable consumer on the server, with its latest known configuration. */
export class Durable {
  readonly consumer: Consumer;
  #info: ConsumerInfo;

  private constructor(consumer: Consumer, info: ConsumerInfo) {
    this.consumer = consumer;
    this.#info = checked(info);
  }

  /** @throws InvalidOptionError, or the client's error if the stream or the consumer doesn't exist */
  static async open(jetstream: JetStreamClient, stream: string, name: string): Promise<Durable> {
    const consumer = await jetstream.consumers.get(stream, name);
    return new Durable(consumer, await consumer.info(true));
  }

  get config(): ConsumerConfig {
    return this.#info.config;
  }

  /** The shortest time after which the server redelivers an unacknowledged message. */
  get ackWaitMs(): number {
    const { ack_wait: ackWait = defaultAckWaitNs, backoff = [] } = this.config;
    return Math.min(ackWait, ...backoff.filter(ns => ns > 0)) / 1e6;
  }

  /** The longest such time. */
  get longestAckWaitMs(): number {
    const { ack_wait: ackWait = defaultAckWaitNs, backoff = [] } = this.config;
    return Math.max(ackWait, ...backoff) / 1e6;
  }

  /** Whether the server gives up on a message after this many deliveries. */
  isLastDelivery(count: number): boolean {
    const { max_deliver: maxDeliver = -1 } = this.config;
    return maxDeliver > 0 && count >= maxDeliver;
  }

  /**
   * Reads the consumer's state. Null: the server didn't answer, as during a leader election.
   *
   * @throws if the consumer can no longer be used
   */
  async refresh(): Promise<ConsumerInfo | null> {
    const info = await this.consumer.info().catch((error: Error) => {
      if (error.name === 'ConsumerNotFoundError' || error.name === 'StreamNotFoundError') throw error;
      return null;
    });

    return info === null ? null : (this.#info = checked(info));
  }
}

function checked(info: ConsumerInfo): ConsumerInfo {
  const { ack_policy: policy, max_expires: maxExpires } = info.config;
  if (policy !== 'explicit') {
    throw new InvalidOptionError('durable', 'be a consumer whose `ack_policy` is `explicit`', info.name);
  }
  if (maxExpires && maxExpires < shortestPullNs) {
    throw new InvalidOptionError('durable', 'be a consumer whose `max_expires` is unset or at least 1 s', info.name);
  }

  return info;
}
