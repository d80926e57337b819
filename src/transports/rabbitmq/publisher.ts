import type { ChannelModel, ConfirmChannel, Message, Options } from 'amqplib';
import { PermanentError } from '../../core/basics/handler-errors.ts';
import { sha256 } from '../../core/basics/text.ts';
import type { OutgoingMessage, PublishAnswer, Transport } from '../../core/messages/transport.ts';
import { LazyConnection, type Connection } from '../lazy-connection.ts';
import { openConnection } from './connection.ts';
import type { ResolvedRabbitmqOptions } from './options.ts';

/** The limit of an AMQP short string, such as a routing key, message id or type. */
const maxBytes = 255;

/** Publishes outbox messages to RabbitMQ, and waits for the server to confirm each (publisher confirms). */
export class RabbitmqPublisher implements Transport {
  readonly #exchange: string;
  readonly #connection: LazyConnection<ConfirmChannels>;

  constructor(options: ResolvedRabbitmqOptions) {
    this.#exchange = options.exchange;
    this.#connection = new LazyConnection(signal =>
      openConnection(options, signal, async (client, connection) => new ConfirmChannels(client, connection)),
    );
  }

  async publish(messages: readonly OutgoingMessage[], signal: AbortSignal): Promise<readonly PublishAnswer[]> {
    const answers = messages.map((): PublishAnswer => undefined);
    const unanswered = new Set<Publication>();

    for (const [index, message] of messages.entries()) {
      const publication: Publication = {
        routingKey: message.destination ?? message.name,
        body: Buffer.from(message.document),
        properties: propertiesOf(message),
        answer: error => {
          answers[index] = error;
          unanswered.delete(publication);
        },
      };
      unanswered.add(publication);
      if (Buffer.byteLength(publication.routingKey) > maxBytes) {
        publication.answer(
          new PermanentError(`The routing key exceeds ${maxBytes} bytes. Use a shorter \`destination\`.`),
        );
      }
    }
    await this.#connection.use(channels => this.#send(channels, [...unanswered], unanswered), signal);

    return answers;
  }

  close(): Promise<void> {
    return this.#connection.close();
  }

  /** Sends the unanswered publications of a group. If the server refuses some of them, resends the others. */
  async #send(channels: ConfirmChannels, group: Publication[], unanswered: ReadonlySet<Publication>): Promise<void> {
    const sent = group.filter(publication => unanswered.has(publication));
    if (sent.length === 0) {
      return;
    }

    try {
      await channels.publish(this.#exchange, sent);
    } catch (error) {
      const refusal = refusalOf(error);
      if (refusal === null) {
        throw error;
      }

      const refused = sent.length === 1 ? sent : sent.filter(refusal.appliesTo);
      refused.forEach(({ answer }) => answer(refusal.error));
      // The server may already have the messages before the first refused one. They are resent separately, so that the
      // next refusal can't duplicate them again. Halving the others keeps many refusals from costing quadratic traffic.
      const first = Math.max(0, sent.indexOf(refused[0]!));
      const middle = Math.ceil((first + sent.length) / 2);
      for (const part of [sent.slice(0, first), sent.slice(first, middle), sent.slice(middle)]) {
        await this.#send(channels, part, unanswered);
      }
    }
  }
}

function propertiesOf({
  id,
  name,
  key,
  correlationId,
  traceParent,
  traceState,
  baggage,
}: OutgoingMessage): Options.Publish {
  return {
    persistent: true,
    mandatory: true,
    contentType: 'application/json',
    messageId: Buffer.byteLength(id) > maxBytes ? sha256(id) : id,
    type: Buffer.byteLength(name) > maxBytes ? undefined : name,
    correlationId: correlationId ?? undefined,
    headers: {
      ...(typeof key === 'string' && { 'ordering-key': key }),
      ...(traceParent !== null && { traceparent: traceParent }),
      ...(traceState !== null && { tracestate: traceState }),
      ...(baggage !== undefined && { baggage }),
    },
  };
}

interface Publication {
  readonly routingKey: string;
  readonly body: Buffer;
  readonly properties: Options.Publish;
  /** Called when the server has confirmed the message, or with the error if it has returned or nacked it. */
  readonly answer: (error?: Error) => void;
}

interface PooledChannel {
  readonly channel: ConfirmChannel;
  /** The errors of messages that the server returned as unroutable, by message id. Kept until they are confirmed. */
  readonly returned: Map<unknown, Error>;
  isClosed: boolean;
  /** Rejects the call that is using the channel. */
  fail: ((error: Error) => void) | null;
}

/**
 * The confirm channels of one connection. RabbitMQ refuses a message by closing its channel, so each running
 * `publish()` has a channel of its own, and the connection and other calls are unaffected.
 */
class ConfirmChannels implements Connection {
  readonly closed: Connection['closed'];
  readonly #client: ChannelModel;
  readonly #connection: Connection;
  readonly #idle = new Set<PooledChannel>();
  readonly #calls = new Set<(error: Error) => void>();
  #blocked: Error | null = null;

  constructor(client: ChannelModel, connection: Connection) {
    this.closed = connection.closed;
    this.#connection = connection;
    this.#client = client;
    // In a memory or disk alarm the server stops reading, so it wouldn't see a close either. The connection stays open,
    // because each new one would leave another copy of the batch for the server to read afterwards.
    client.on('blocked', (reason: string) => {
      const error = new Error(`RabbitMQ has blocked publishing: ${reason}. It resumes when the server's alarm ends.`);
      this.#blocked = error;
      this.#calls.forEach(fail => fail(error));
    });
    client.on('unblocked', () => (this.#blocked = null));
  }

  /**
   * Resolves when each publication has its answer. Rejects if the server closes the channel or blocks the connection.
   * If the connection is lost, it may never settle: `closed` has the reason.
   */
  async publish(exchange: string, publications: readonly Publication[]): Promise<void> {
    if (this.#blocked !== null) {
      throw this.#blocked;
    }

    let fail!: (error: Error) => void;
    try {
      await new Promise<void>((resolve, reject) => {
        this.#calls.add((fail = reject));
        this.#publish(exchange, publications, reject).then(resolve, reject);
      });
    } finally {
      this.#calls.delete(fail);
    }
  }

  close(): Promise<void> {
    return this.#connection.close();
  }

  async #publish(exchange: string, publications: readonly Publication[], fail: (error: Error) => void): Promise<void> {
    const [idle] = this.#idle;
    const pooled = idle ?? (await this.#open());
    this.#idle.delete(pooled);

    // A call that was rejected while its channel was opening must send nothing.
    if (this.#calls.has(fail)) {
      pooled.fail = fail;
      await Promise.all(publications.map(publication => confirmed(pooled, exchange, publication)));
      pooled.fail = null;
      pooled.returned.clear();
    }
    if (!pooled.isClosed) {
      this.#idle.add(pooled);
    }
  }

  async #open(): Promise<PooledChannel> {
    const channel = await this.#client.createConfirmChannel();
    const pooled: PooledChannel = { channel, returned: new Map(), isClosed: false, fail: null };
    channel.on('error', (error: Error) => pooled.fail?.(error));
    channel.on('return', (message: Message) => pooled.returned.set(message.properties.messageId, unroutable(message)));
    // Before amqplib's own listener, which reports each unconfirmed message as failed although its outcome is unknown.
    channel.prependListener('close', () => {
      pooled.isClosed = true;
      this.#idle.delete(pooled);
    });

    return pooled;
  }
}

function confirmed(pooled: PooledChannel, exchange: string, publication: Publication): Promise<void> {
  const { routingKey, body, properties, answer } = publication;

  return new Promise(resolve => {
    pooled.channel.publish(exchange, routingKey, body, properties, (nack: Error | null) => {
      if (!pooled.isClosed) {
        // An unroutable message is returned before it is confirmed.
        answer(nack ?? pooled.returned.get(properties.messageId));
        resolve();
      }
    });
  });
}

function unroutable({ fields: { exchange, routingKey } }: Message): Error {
  return new Error(
    `No queue is bound to the exchange "${exchange}" for the routing key "${routingKey}". Declare the queue or its ` +
      'binding.',
  );
}

/** A channel error that is about particular messages, and says nothing about the others. */
interface Refusal {
  readonly error: Error;
  /**
   * Whether the error is about this message. May miss one, because the server truncates its error text to 255 bytes.
   */
  readonly appliesTo: (publication: Publication) => boolean;
}

/** Returns null if the error would affect any message, as with a missing exchange. */
function refusalOf(error: unknown): Refusal | null {
  const text = String(error);
  const maxSize = /PRECONDITION_FAILED - message size \d+ is larger than (?:configured )?max size (\d+)/.exec(
    text,
  )?.[1];

  if (maxSize !== undefined) {
    const message =
      `The message is larger than RabbitMQ's \`max_message_size\` of ${maxSize} bytes. Raise that limit, or send a ` +
      'reference to the content.';
    return {
      error: new PermanentError(message, { cause: error }),
      appliesTo: ({ body }) => body.length > Number(maxSize),
    };
  }
  if (/ACCESS_REFUSED - (?:write )?access to topic '/.test(text)) {
    // Not permanent: the message is sent once the permission is granted.
    return {
      error: error as Error,
      appliesTo: ({ routingKey }) => text.includes(`access to topic '${routingKey}' in exchange`),
    };
  }

  return null;
}
