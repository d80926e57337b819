import { unpackTraceState } from '../core/basics/baggage.ts';
import { shown } from '../core/basics/errors.ts';
import { microsOfMs } from '../core/basics/time.ts';
import { sha256 } from '../core/basics/sha256.ts';
import { classify } from '../core/attempts/classification.ts';
import type { ClaimedMessages, MessageOutcome, StoredMessage } from '../core/contracts/outbox-store.ts';
import { contentOf } from '../core/messages/message.ts';
import type { OutgoingMessage, PublishAnswer } from '../core/messages/transport.ts';
import { outcomeOf } from './outcome-of.ts';
import { publishBatch } from './publish-batch.ts';
import type { RelayHost } from './relay-host.ts';
import type { ResolvedRelayOptions } from './relay-options.ts';

/** After so many failures a rejection is a message's own fault again: two that break every call would pass for an outage. */
const suspectFrom = 4;

export interface Sent {
  readonly outcomes: readonly MessageOutcome[];
  /** Why nobody takes anything; null if somebody does. */
  readonly away: { readonly error: unknown } | null;
}

/** Hands claimed messages to the transport, and says what becomes of each. Writes nothing. */
export class Sender {
  readonly #host: Pick<RelayHost, 'clock' | 'random' | 'telemetry'>;
  readonly #options: ResolvedRelayOptions;
  /** Messages that were rejected since the receiver last answered; two are enough to know that it is away. */
  readonly #rejected = new Set<string>();

  constructor(host: Pick<RelayHost, 'clock' | 'random' | 'telemetry'>, options: ResolvedRelayOptions) {
    this.#host = host;
    this.#options = options;
  }

  /** What can't be sent any more is given back. Never rejects. @param mayCall asked before each call of the transport */
  async send({ messages, leaseUntil }: ClaimedMessages, mayCall: () => boolean): Promise<Sent> {
    const { clock, random } = this.#host;
    const stopped = messages.map(message => this.#stopBefore(message));
    const toSend = messages.filter((_, index) => stopped[index] === null);
    const outcomes = stopped.filter(outcome => outcome !== null);
    if (toSend.length === 0) {
      return { outcomes, away: null };
    }

    const lastCall = leaseUntil - microsOfMs(this.#options.timeoutMs);
    const { deliveries, away } = await publishBatch(toSend.map(toOutgoing), {
      call: group => this.#call(group),
      mayCall: () => mayCall() && clock.now() <= lastCall,
      isAway: error => {
        const isSuspect = toSend[0]!.failureCount >= suspectFrom || classify(error, clock.now()).kind !== 'transient';
        return this.#rejected.size > 1 && !isSuspect;
      },
      random,
    });
    const judging = { options: this.#options, now: clock.now(), random };

    return {
      outcomes: [...outcomes, ...toSend.map(message => outcomeOf(message, deliveries.get(message.id)!, judging))],
      away,
    };
  }

  /** A message that isn't to be sent any more; null: it is. */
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

  /** One call of the transport. @throws if it rejects, is too late, or answers something that says nothing */
  #call(messages: readonly OutgoingMessage[]): Promise<readonly PublishAnswer[]> {
    const { telemetry } = this.#host;
    return telemetry === undefined
      ? this.#publish(messages)
      : telemetry.publish(messages, () => this.#publish(messages));
  }

  async #publish(messages: readonly OutgoingMessage[]): Promise<readonly PublishAnswer[]> {
    const { transport, timeoutMs } = this.#options;
    const late = new AbortController();
    const isLate = new Promise<never>((_, reject) => {
      late.signal.addEventListener('abort', () => reject(late.signal.reason as Error));
    });
    const timer = setTimeout(() => {
      late.abort(new Error(`The transport did not respond within ${timeoutMs} ms (the relay's \`timeout\`).`));
    }, timeoutMs);

    try {
      const answers = await Promise.race([callOf(() => transport.publish(messages, late.signal)), isLate]);
      const checked = checkedAnswers(answers, messages);
      this.#rejected.clear();

      return checked;
    } catch (error) {
      messages.slice(0, 2).forEach(({ id }) => this.#rejected.size < 2 && this.#rejected.add(id));
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }
}

/** A function that isn't async may throw. */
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

/** Errors of another realm, as tests may have them, are no instances of ours. */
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
