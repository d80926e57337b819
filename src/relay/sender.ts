import { classify, retryFor } from '../core/attempts/settlement.ts';
import { unpackTraceState } from '../core/basics/baggage.ts';
import { microsOfMs, type Micros } from '../core/basics/clock.ts';
import { errorText } from '../core/basics/error-text.ts';
import { shown } from '../core/basics/errors.ts';
import { slicesOf } from '../core/basics/slices.ts';
import { cutToBytes, sha256, storable } from '../core/basics/text.ts';
import type { ClaimedMessages, MessageOutcome, StoredMessage } from '../core/contracts/messages.ts';
import { withTimeout } from '../core/loops/waiting.ts';
import { contentOf } from '../core/messages/message.ts';
import { rejectsOnlyInOutage, type OutgoingMessage, type PublishAnswer } from '../core/messages/transport.ts';
import {
  BatchSize,
  isConnectionError,
  publishBatch,
  type BatchParts,
  type Delivery,
  type Published,
} from './publish-batch.ts';
import { Rejections } from './rejections.ts';
import type { RelayHost, ResolvedRelayOptions } from './relay-options.ts';

export interface Sent {
  readonly outcomes: readonly MessageOutcome[];
  /** The outcomes of messages that are due again at once, without a failure. */
  readonly released: readonly MessageOutcome[];
  /** Whether any `transport.publish()` call resolved. */
  readonly hasSucceeded: boolean;
  readonly outage: Published['outage'];
  /** By id, the errors of the messages that were postponed because their destination is unavailable. */
  readonly postponed: ReadonlyMap<string, Error>;
}

/** Passes claimed messages to the transport, and decides the outcome of each. Writes nothing. */
export class Sender {
  readonly #host: Pick<RelayHost, 'clock' | 'random' | 'telemetry'>;
  readonly #options: ResolvedRelayOptions;
  readonly #rejections = new Rejections();
  readonly #size: BatchSize;

  constructor(host: Pick<RelayHost, 'clock' | 'random' | 'telemetry'>, options: ResolvedRelayOptions) {
    this.#host = host;
    this.#options = options;
    this.#size = new BatchSize(options.batchSize, options.timeoutMs);
  }

  /** How many messages to claim. */
  get batchSize(): number {
    return this.#size.current;
  }

  groupsOf(messages: readonly StoredMessage[]): Array<readonly StoredMessage[]> {
    const maxGroupOf = (message: StoredMessage) => this.#rejections.maxGroupOf(message);
    return groupsOf(messages, this.#options.batchSize, this.#host.random, maxGroupOf);
  }

  /**
   * Whether another `publish()` call, taking its whole `timeout`, would end before the lease on the messages expires.
   */
  hasTime({ leaseUntil }: ClaimedMessages): boolean {
    return this.#host.clock.now() <= leaseUntil - microsOfMs(this.#options.timeoutMs);
  }

  /**
   * Sends the messages. Those that can't be sent within the lease become due again, without a failure. Never rejects.
   *
   * @param mayCall asked before each `publish()` call
   */
  async send(claimed: ClaimedMessages, mayCall: () => boolean): Promise<Sent> {
    const { clock, random } = this.#host;
    const stopped = claimed.messages.map(message => this.#stopBefore(message));
    const toSend = claimed.messages.filter((_, index) => stopped[index] === null);
    const unsendable = stopped.filter(outcome => outcome !== null);
    if (toSend.length === 0) {
      return { outcomes: unsendable, released: [], hasSucceeded: false, outage: null, postponed: new Map() };
    }

    let hasSucceeded = false;
    const { deliveries, outage } = await publishBatch(toSend.map(toOutgoing), {
      call: async group => {
        const result = await this.#call(group);
        hasSucceeded ||= 'answers' in result;
        return result;
      },
      mayCall: () => mayCall() && this.hasTime(claimed),
      isOwnFailure: error => this.#isOwnFailure(error),
      rejectsOnlyInOutage: rejectsOnlyInOutage(this.#options.transport),
      rejections: this.#rejections,
      size: this.#size,
      random,
    });
    if (outage !== null) {
      // Return to the full batch size: a small batch may hold only messages that hang, which would be mistaken for an
      // outage forever.
      this.#size.reset();
    }

    const context = { options: this.#options, now: clock.now(), random };
    const outcomes = toSend.map(message => outcomeOf(message, deliveries.get(message.id)!, context));
    const released = outcomes.filter(({ id }) => ['unknown', 'unsent'].includes(deliveries.get(id)!.was));
    const postponed = new Map<string, Error>();
    deliveries.forEach((delivery, id) => delivery.was === 'postponed' && postponed.set(id, delivery.error));

    return { outcomes: [...unsendable, ...outcomes], released, hasSucceeded, outage, postponed };
  }

  /**
   * Whether a rejected single-message call counts as a failure of that message. A custom transport may refuse a message
   * by throwing, which looks like an outage while no other message is sent.
   */
  #isOwnFailure(error: unknown): boolean {
    if (classify(error, this.#host.clock.now()).kind !== 'transient') {
      return true;
    }
    return !this.#rejections.areSeveral && !isConnectionError(error) && !rejectsOnlyInOutage(this.#options.transport);
  }

  /**
   * Returns an outcome that leaves the message to an operator (`review`) if the message must not be sent, otherwise
   * null.
   */
  #stopBefore({ id, sendDeadline, failureCount, document, documentSha256 }: StoredMessage): MessageOutcome | null {
    const stop = (stopCode: 'too_late' | 'failures_exhausted' | 'damaged') => {
      return { id, state: 'review', stopCode, error: null, wasSent: false } as const;
    };

    if (sendDeadline !== null && sendDeadline < this.#host.clock.now()) {
      return stop('too_late');
    }
    if (failureCount >= this.#options.maxFailures) {
      return stop('failures_exhausted');
    }
    return sha256(document) === documentSha256 && contentOf(document) !== null ? null : stop('damaged');
  }

  async #call(messages: readonly OutgoingMessage[]): ReturnType<BatchParts['call']> {
    const startedAt = performance.now();
    try {
      return { answers: await this.#traced(messages), elapsedMs: performance.now() - startedAt };
    } catch (error) {
      // Half of `timeout` counts as slow, because the broker client's own timeout may be shorter than the relay's.
      return { error, isSlow: performance.now() - startedAt >= this.#options.timeoutMs / 2 };
    }
  }

  /** @throws if the transport rejects, times out or returns an invalid result */
  #traced(messages: readonly OutgoingMessage[]): Promise<readonly PublishAnswer[]> {
    const { telemetry } = this.#host;
    return telemetry === undefined
      ? this.#publish(messages)
      : telemetry.publish(messages, () => this.#publish(messages));
  }

  async #publish(messages: readonly OutgoingMessage[]): Promise<readonly PublishAnswer[]> {
    const { transport, timeoutMs } = this.#options;
    const message = `The transport did not respond within ${timeoutMs} ms (the relay's \`timeout\`).`;
    const answers = await withTimeout(timeoutMs, message, late => callOf(() => transport.publish(messages, late)));

    return checkedAnswers(answers, messages);
  }
}

/** Turns a synchronous throw into a rejection. */
async function callOf<T>(call: () => Promise<T>): Promise<T> {
  return call();
}

function checkedAnswers(answers: unknown, messages: readonly OutgoingMessage[]): readonly PublishAnswer[] {
  if (answers === undefined || answers === null) {
    return messages.map(() => undefined);
  }
  const isComplete = Array.isArray(answers) && answers.length === messages.length;
  const wrong: unknown = isComplete ? answers.find(answer => !isAnswer(answer)) : answers;
  if (wrong !== undefined) {
    throw new Error(
      `\`publish()\` must return nothing, or an array with one result for each of the ${messages.length} ` +
        'messages: undefined, a receipt string or an Error. It returned ' +
        `${isComplete ? 'an array containing ' : ''}${shown(wrong)}.`,
    );
  }

  return (answers as ReadonlyArray<PublishAnswer | null>).map(answer => answer ?? undefined);
}

/** Doesn't rely on `instanceof` alone, which fails for errors from another realm, as in test runners. */
function isAnswer(answer: unknown): boolean {
  const isError = answer instanceof Error || Object.prototype.toString.call(answer) === '[object Error]';
  return answer === undefined || answer === null || typeof answer === 'string' || isError;
}

function toOutgoing(message: StoredMessage): OutgoingMessage {
  const { id, name, version, destination, key, document, correlationId, traceParent } = message;
  const { traceState, baggage } = unpackTraceState(message.traceState);

  return Object.freeze({
    id,
    name,
    version,
    content: contentOf(document)!,
    document,
    destination,
    key,
    correlationId,
    traceParent,
    traceState,
    ...(baggage !== null && { baggage }),
  });
}

/**
 * Each failure divides the group size by this factor. After four (6^4 = 1,296), a message is sent alone, because the
 * relay's `batchSize` option is at most 1,000.
 */
const shrinkage = 6;

/**
 * Splits the outbox messages that the relay has claimed into groups, one per `transport.publish()` call. The more often
 * a message has failed, the smaller its call, because the message may crash the process, which counts as a failure for
 * the others too. Messages that failed or were in a rejected call go last and in random order, so that most of their
 * neighbours are sent before them.
 *
 * @param maxGroupOf the largest call for a message that was in a rejected call; undefined for the others
 */
export function groupsOf<M extends { readonly failureCount: number }>(
  messages: readonly M[],
  batchSize: number,
  random: () => number,
  maxGroupOf: (message: M) => number | undefined = () => undefined,
): Array<readonly M[]> {
  const untried: M[] = [];
  const bySize = new Map<number, M[]>();

  for (const message of messages) {
    const maxGroup = maxGroupOf(message);
    if (message.failureCount === 0 && maxGroup === undefined) {
      untried.push(message);
    } else {
      const byFailures = Math.max(1, Math.floor(batchSize / shrinkage ** message.failureCount));
      const size = Math.min(byFailures, maxGroup ?? Infinity);
      bySize.set(size, bySize.get(size) ?? []);
      bySize.get(size)!.push(message);
    }
  }

  const ordered = (equal: readonly M[]) => shuffled(equal, random).sort((a, b) => a.failureCount - b.failureCount);
  const tried = [...bySize].sort(([a], [b]) => b - a).flatMap(([size, equal]) => slicesOf(ordered(equal), size));

  return [...slicesOf(untried, batchSize), ...tried];
}

function shuffled<T>(items: readonly T[], random: () => number): T[] {
  return items
    .map(item => ({ item, place: random() }))
    .sort((a, b) => a.place - b.place)
    .map(({ item }) => item);
}

const shortestPostponement: Micros = 1_000_000;
const longestPostponement: Micros = 30_000_000;
const maxReceiptBytes = 8192;

interface OutcomeContext {
  readonly options: Pick<ResolvedRelayOptions, 'retry' | 'maxFailures'>;
  readonly now: Micros;
  /** From 0 (inclusive) to 1. */
  readonly random: () => number;
}

/** Maps the result of a send to the message's next state. */
function outcomeOf(message: StoredMessage, delivery: Delivery, context: OutcomeContext): MessageOutcome {
  const { id, createdAt } = message;
  const { now } = context;

  switch (delivery.was) {
    case 'taken': {
      const { receipt } = delivery;
      return { id, state: 'sent', receipt: receipt === null ? null : cutToBytes(storable(receipt), maxReceiptBytes) };
    }
    case 'refused':
      return failed(message, delivery.error, context);
    case 'postponed': {
      // The delay grows with the message's age, because no failure is counted that could set it.
      const delay = Math.min(Math.max(Math.round((now - createdAt) / 4), shortestPostponement), longestPostponement);
      const { at } = retryFor(delivery.error, { ...context.options.retry, baseMs: 0 }, 1, { now, random: 0 });
      return at === null
        ? failed(message, delivery.error, context)
        : { id, state: 'pending', nextSendAt: Math.max(now + delay, at), error: null, wasSent: true };
    }
    case 'unknown':
    case 'unsent':
      // Due again as of its creation, so that it keeps its position in the outbox. `createdAt` may come from a clock
      // that was ahead, so cap it at now.
      return {
        id,
        state: 'pending',
        nextSendAt: Math.min(createdAt, now),
        error: null,
        wasSent: delivery.was === 'unknown',
      };
  }
}

function failed(
  { id, failureCount }: StoredMessage,
  error: unknown,
  { options: { retry, maxFailures }, now, random }: OutcomeContext,
): MessageOutcome {
  const why = classify(error, now);
  const text = errorText(error);
  const again = (nextSendAt: Micros, what: string | null) => {
    return { id, state: 'pending', nextSendAt, error: what, wasSent: true } as const;
  };
  const stopped = (stopCode: 'refused' | 'failures_exhausted', what = text) => {
    return { id, state: 'review', stopCode, error: what, wasSent: true } as const;
  };

  if (why.kind === 'snoozed') {
    return again(why.at, null);
  }
  if (why.kind === 'permanent') {
    return stopped('refused');
  }
  if (failureCount + 1 >= maxFailures) {
    return stopped('failures_exhausted');
  }

  const next = retryFor(error, retry, failureCount + 1, { now, random: random() });
  return next.at === null ? stopped('refused', errorText(next.error)) : again(next.at, text);
}
