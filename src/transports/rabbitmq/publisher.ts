import type { ChannelModel, ConfirmChannel, Message, Options } from 'amqplib';
import { PermanentError } from '../../core/basics/handler-errors.ts';
import type { OutgoingMessage, Transport } from '../../core/messages/transport.ts';
import { LazyConnection, type Connection } from '../lazy-connection.ts';
import { writerOf } from '../write-message.ts';
import { openConnection } from './connection.ts';
import type { ResolvedRabbitmqOptions } from './options.ts';
import { isShort, maxShortBytes, propertiesOf, writeRules } from './wire-format.ts';

/**
 * Publishes outbox messages to RabbitMQ, and waits for the server to confirm each (publisher confirms).
 *
 * @throws InvalidOptionError
 */
export function rabbitmqPublisher(options: ResolvedRabbitmqOptions): Required<Transport> {
  const write = writerOf(options.write, writeRules);
  const hasOneExchange = options.write === undefined;
  const connection = new LazyConnection(signal =>
    openConnection(options, signal, async (client, open) => new ConfirmChannels(client, open)),
  );
  const publicationOf = (message: OutgoingMessage): Publication | Error => {
    const routingKey = message.destination ?? message.name;
    const written = isShort(routingKey)
      ? write(message)
      : new PermanentError(`The routing key exceeds ${maxShortBytes} bytes. Use a shorter \`destination\`.`);
    if (written instanceof Error) return written;

    const { exchange = options.exchange, body } = written;
    return { exchange, routingKey, body, properties: propertiesOf(message, written) };
  };

  return {
    async publish(messages, signal) {
      const written = messages.map(publicationOf);
      const publications = written.filter((each): each is Publication => !(each instanceof Error));
      await connection.use(channels => sendByExchange(channels, publications, hasOneExchange), signal);

      return written.map(each => (each instanceof Error ? each : (each.answer ?? undefined)));
    },
    close: () => connection.close(),
  };
}

/**
 * Sends to one exchange at a time. A missing or denied exchange closes the channel, which would leave the messages to
 * other exchanges unconfirmed, and so duplicate them with every retry.
 */
async function sendByExchange(channels: ConfirmChannels, all: Publication[], hasOneExchange: boolean): Promise<void> {
  for (const group of Map.groupBy(all, ({ exchange }) => exchange).values()) {
    try {
      await send(channels, group);
    } catch (error) {
      // Losing the only exchange is an outage. With `write`, that would delay later batches to other exchanges.
      if (hasOneExchange || !isMissingOrDenied(error)) {
        throw error;
      }
      for (const publication of unansweredIn(group)) publication.answer = error;
    }
  }
}

/** Sends the unanswered publications of a group. If the server refuses some of them, resends the others. */
async function send(channels: ConfirmChannels, group: Publication[]): Promise<void> {
  const sent = unansweredIn(group);
  if (sent.length === 0) {
    return;
  }

  try {
    await channels.publish(sent);
  } catch (error) {
    const refusal = refusalOf(error);
    if (refusal === null) {
      throw error;
    }

    const refused = sent.length === 1 ? sent : sent.filter(refusal.appliesTo);
    for (const publication of refused) publication.answer = refusal.error;
    // The server may already have the messages before the first refused one. They are resent separately, so that the
    // next refusal can't duplicate them again. Halving the others keeps many refusals from costing quadratic traffic.
    const first = Math.max(0, sent.indexOf(refused[0]!));
    const middle = Math.ceil((first + sent.length) / 2);
    for (const part of [sent.slice(0, first), sent.slice(first, middle), sent.slice(middle)]) {
      await send(channels, part);
    }
  }
}

function unansweredIn(group: Publication[]): Publication[] {
  return group.filter(({ answer }) => answer === undefined);
}

/** Whether the server closed the channel with the AMQP reply code NOT_FOUND or ACCESS_REFUSED. */
function isMissingOrDenied(error: unknown): error is Error {
  const { code } = error as { readonly code?: unknown };
  return code === 404 || code === 403;
}

interface Publication {
  readonly exchange: string;
  readonly routingKey: string;
  readonly body: Buffer;
  readonly properties: Options.Publish;
  /** Null once the server has confirmed the message, or the error if it has returned, nacked or refused it. */
  answer?: Error | null;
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
  readonly close: Connection['close'];
  readonly #client: ChannelModel;
  readonly #idle = new Set<PooledChannel>();
  readonly #calls = new Set<(error: Error) => void>();
  #blocked: Error | null = null;

  constructor(client: ChannelModel, connection: Connection) {
    this.closed = connection.closed;
    this.close = () => connection.close();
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
  async publish(publications: readonly Publication[]): Promise<void> {
    if (this.#blocked !== null) {
      throw this.#blocked;
    }

    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.#calls.add(reject);
    this.#publish(publications, reject).then(resolve, reject);
    await promise.finally(() => this.#calls.delete(reject));
  }

  async #publish(publications: readonly Publication[], fail: (error: Error) => void): Promise<void> {
    const [idle] = this.#idle;
    const pooled = idle ?? (await this.#open());
    this.#idle.delete(pooled);

    // A call that was rejected while its channel was opening must send nothing.
    if (this.#calls.has(fail)) {
      pooled.fail = fail;
      await Promise.all(publications.map(publication => confirmed(pooled, publication)));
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

function confirmed(pooled: PooledChannel, publication: Publication): Promise<void> {
  const { exchange, routingKey, body, properties } = publication;

  return new Promise(resolve => {
    pooled.channel.publish(exchange, routingKey, body, properties, (nack: Error | null) => {
      if (!pooled.isClosed) {
        // An unroutable message is returned before it is confirmed.
        publication.answer = nack ?? pooled.returned.get(properties.messageId) ?? null;
        resolve();
      }
    });
  });
}

function unroutable({ fields: { exchange, routingKey } }: Message): Error {
  return new Error(
    `No queue is bound to the exchange "${exchange}" for the routing key "${routingKey}". Declare the queue or its ` +
      'binding. If no queue has to receive such messages, return `mandatory: false` from the `write` option, or ' +
      'define them with `local: true`.',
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

/** Returns null if the error would affect any message to the exchange, as when that is missing. */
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
