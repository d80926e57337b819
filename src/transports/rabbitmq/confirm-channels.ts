import type { ChannelModel, ConfirmChannel, Message, Options } from 'amqplib';
import type { Connection } from '../lazy-connection.ts';

export interface Publication {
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
export class ConfirmChannels implements Connection {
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
