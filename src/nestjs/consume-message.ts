import type { Message } from '../core/messages/message.ts';
import type { Unit } from '../unit-of-work/unit.ts';
import { recordMethod } from './method-metadata.ts';

/** The options of the broker's `consume()`: `queue` for RabbitMQ, `stream` and `durable` for NATS. */
export interface ConsumeMessageOptions {
  readonly queue?: string;
  readonly stream?: string;
  readonly durable?: string;
  /**
   * The consumer name under which the inbox records handled messages, to skip their redeliveries.
   * @default the value of `queue` or `durable`
   */
  readonly consumer?: string;
  /** The maximum number of messages that the method handles concurrently. @default 10 */
  readonly concurrency?: number;
  /**
   * Converts each delivery into a message. Set it for deliveries that aren't in the JSON format of the outbox relay
   * (`jobs.relay()`).
   */
  readonly read?: (delivery: never) => Message;
  /** Returns the ordering key of a delivery, or null for none. @default the `key` that the outbox relay sent */
  readonly key?: (delivery: never) => string | null;
  /** RabbitMQ only: how many deliveries are fetched ahead. @default 2 × `concurrency` */
  readonly prefetch?: number;
  /** The `contextName` of the ORM in whose transactions the messages are handled. @default the default ORM */
  readonly contextName?: string;
}

type ConsumerMethod = (unit: Unit<never>, message: Message) => Promise<void> | void;

/**
 * Registers a method of a provider or controller as the consumer of a queue. It handles each message once, in one
 * transaction with the rows that it writes and the jobs that it enqueues. Messages come from the `broker` of
 * `JobsModule`.
 */
export function ConsumeMessage({ contextName, ...options }: ConsumeMessageOptions) {
  return <M extends ConsumerMethod>(
    target: object,
    name: string | symbol,
    _descriptor: TypedPropertyDescriptor<M>,
  ): void => {
    recordMethod('@ConsumeMessage', target, name, { kind: 'message', options, contextName });
  };
}
