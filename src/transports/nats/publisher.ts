import type { MsgHdrs } from '@nats-io/transport-node';
import { longestTimerMs } from '../../core/basics/duration.ts';
import { PermanentError } from '../../core/basics/handler-errors.ts';
import { sha256 } from '../../core/basics/sha256.ts';
import type { OutgoingMessage, PublishAnswer, Transport } from '../../core/messages/transport.ts';
import { LastingConnection } from '../lasting-connection.ts';
import { openJetStream, type OpenJetStream } from './connection.ts';
import type { ResolvedNatsOptions } from './options.ts';

/** Publishes to streams, which confirm each message. */
export class Publisher implements Transport {
  readonly #connection: LastingConnection<OpenJetStream>;

  constructor(options: ResolvedNatsOptions) {
    this.#connection = new LastingConnection(() => openJetStream(options));
  }

  publish(messages: readonly OutgoingMessage[], signal: AbortSignal): Promise<readonly PublishAnswer[]> {
    return this.#connection.use(open => Promise.all(messages.map(message => answerOf(open, message))), signal);
  }

  close(): Promise<void> {
    return this.#connection.close();
  }
}

/** @throws what leaves the fate of the message unknown */
async function answerOf(open: OpenJetStream, message: OutgoingMessage): Promise<PublishAnswer> {
  const subject = message.destination ?? message.name;
  if (!isSubject(subject)) {
    return new PermanentError(
      `Invalid NATS subject "${subject}": it contains whitespace, a wildcard or an empty token. Change the ` +
        "message's `destination`.",
    );
  }

  try {
    const { stream, seq } = await open.jetstream.publish(subject, message.document, {
      msgID: messageIdOf(message),
      headers: headersOf(message, open.headers()),
      // The relay cuts the connection when the time is over.
      timeout: longestTimerMs,
    });
    return `${stream}:${seq}`;
  } catch (error) {
    switch ((error as Error).name) {
      case 'JetStreamApiError':
        return error as Error;
      case 'InvalidArgumentError':
        return new PermanentError(`The message is too large for the server: ${(error as Error).message}`);
      case 'JetStreamNotEnabled':
        // Nobody has answered: either no stream wants the message, or its stream is away.
        if (await isUnwanted(open, subject)) {
          return new Error(`No stream matches the subject "${subject}". Create one, or add the subject to a stream.`);
        }
    }
    throw error;
  }
}

async function isUnwanted({ jetstream }: OpenJetStream, subject: string): Promise<boolean> {
  try {
    const { streams } = await jetstream.jetstreamManager(false);
    await streams.find(subject);
    return false;
  } catch (error) {
    return (error as Error).name === 'StreamNotFoundError';
  }
}

function isSubject(text: string): boolean {
  return !/\s/.test(text) && text.split('.').every(part => !['', '*', '>'].includes(part));
}

/** A header loses spaces at its ends, and then two ids could be the same. */
function messageIdOf({ id }: OutgoingMessage): string {
  return /^[!-~]+$/.test(id) ? id : sha256(id);
}

function headersOf({ correlationId, traceParent, traceState }: OutgoingMessage, headers: MsgHdrs): MsgHdrs {
  const given = { 'correlation-id': correlationId, traceparent: traceParent, tracestate: traceState };
  for (const [name, value] of Object.entries(given)) {
    if (value !== null) headers.set(name, value.replace(/[\r\n]+/g, ' '));
  }

  return headers;
}
