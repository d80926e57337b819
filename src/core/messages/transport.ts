import { isDeepStrictEqual } from 'node:util';
import type { Message } from './message.ts';

/** A message as a transport receives it. */
export interface OutgoingMessage extends Message {
  /** What to send, byte for byte: `{"id":…,"name":…,"version":…,"content":…}`. */
  readonly document: string;
  /** The destination; null if the transport decides. */
  readonly destination: string | null;
  /** The ordering key: messages with the same key are sent one at a time, in order. */
  readonly key: string | null;
  readonly correlationId: string | null;
  /** W3C `traceparent` of the code that added the message. */
  readonly traceParent: string | null;
  /** W3C `tracestate` of the code that added the message. */
  readonly traceState: string | null;
  /** W3C `baggage` of the code that added the message; absent if it had none. Don't send it to third parties. */
  readonly baggage?: string;
}

/**
 * The result for one message: `undefined` if accepted, a string if accepted (a receipt, which is stored with the
 * message), an error if rejected. A `PermanentError` sends the message to `review`. A `RetryAfterError` sets the time of
 * its retry. A `SnoozeError` sets that time too, and counts no failure.
 */
export type PublishAnswer = string | undefined | Error;

/** Delivers messages to a receiver, such as a broker. */
export interface Transport {
  /**
   * Publishes a batch, and resolves once the receiver has taken responsibility for it: with `undefined` if it accepted
   * every message, otherwise with one result per message, in order. Return an error only for a message that the
   * receiver rejected. Reject the promise if the outcome is unknown, for example after a lost connection.
   *
   * No two messages of a batch share a key, so they can be sent in any order. Delivery is at least once: a message may
   * be passed again, always with the same id and document.
   *
   * @param signal aborted when this call times out
   */
  publish(messages: readonly OutgoingMessage[], signal: AbortSignal): Promise<readonly PublishAnswer[] | void>;
  /** Called when the outbox relay (`jobs.relay()`) that uses this transport has stopped. */
  close?(): Promise<void>;
}

/**
 * A registered symbol, because a transport and the outbox relay may come from different builds (ESM, CommonJS) of this
 * package.
 */
const key = Symbol.for('mikro-orm-jobs.rejectsOnlyInOutage');

/**
 * A marker to spread into a transport whose `publish()` returns an error result for each message that the receiver
 * refuses. The relay then knows that a rejected `publish()` promise means an outage, not a bad message.
 */
export const outageOnly: object = { [key]: true };

export function rejectsOnlyInOutage(transport: Transport): boolean {
  return key in transport;
}

/** Keyed by `publish`, so that a spread copy of a transport keeps its configuration unless it replaces that method. */
const configurations = new WeakMap<object, object>();

export function setConfiguration({ publish }: { readonly publish: object }, options: object): void {
  configurations.set(publish, options);
}

/** Whether they are one object, or brokers with equal options. */
export function isSameTransport(a: Transport, b: Transport): boolean {
  const [ofA, ofB] = [a, b].map(({ publish }: { readonly publish: object }) => configurations.get(publish));
  return a === b || (ofA !== undefined && isDeepStrictEqual(ofA, ofB));
}

const startCheck = Symbol.for('mikro-orm-jobs.startCheck');

/** A property to spread into a transport that can validate its options only asynchronously. `check` must not connect. */
export function checkedAtStart(check: () => Promise<void>): object {
  return { [startCheck]: check };
}

export async function checkAtStart(transport: Transport): Promise<void> {
  await (transport as { [startCheck]?: () => Promise<void> })[startCheck]?.();
}

const unavailableKey = Symbol.for('mikro-orm-jobs.destinationUnavailable');

/**
 * The result for a message whose destination is down while others may work, such as one partition of a topic. The relay
 * retries the message without counting a failure, reports the outage, and doesn't pause.
 */
export function unavailableError(message: string): Error {
  return Object.defineProperty(new Error(message), unavailableKey, { value: true });
}

export function isUnavailable(result: unknown): boolean {
  return unavailableKey in Object(result);
}
