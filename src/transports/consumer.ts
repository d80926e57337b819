import type { EntityManager } from '@mikro-orm/core';
import type { Logger } from '../core/basics/logger.ts';
import { checkedInteger, checkedText } from '../core/job/option-checks.ts';
import type { TraceContext } from '../core/job/trace-context.ts';
import { BackOff } from '../core/loops/back-off.ts';
import { outside } from '../core/loops/outside.ts';
import { sleep } from '../core/loops/sleep.ts';
import type { Message } from '../core/messages/message.ts';
import type { Connection } from './lasting-connection.ts';
import { replyOf, type HandleMessage, type HandlesMessages, type Reply } from './reply-of.ts';

export interface ConsumerOptions<Delivery> {
  /** The consumer name under which the inbox stores receipts. @default the name of the queue */
  readonly consumer?: string;
  /** The maximum number of callbacks that run concurrently, 1 to 1,000. @default 10 */
  readonly concurrency?: number;
  /** Converts a delivery that wasn't sent by a relay into a message. If it throws, the delivery is rejected. */
  readonly read?: (delivery: Delivery) => Message;
}

/** A consumer that receives deliveries from a queue until it is stopped. */
export interface RunningConsumer {
  /**
   * Stops receiving, and resolves when the running callbacks have ended and the broker has their replies. Never
   * rejects.
   */
  stop(): Promise<void>;
}

/** What a broker is told about a delivery. `afterMs`: when it is to come again. */
export type Answer = { readonly kind: 'ack' | 'reject' } | { readonly kind: 'requeue'; readonly afterMs: number };

/** Hands a delivery over; resolves when it is answered. An answer that throws is lost with its connection. */
export type Take<Delivery> = (delivery: Delivery, answer: (answer: Answer) => Promise<void>) => Promise<void>;

/** A connection on which deliveries come. */
export interface Deliveries extends Connection {
  /** No more deliveries. Never rejects. */
  end(): Promise<void>;
}

/** What differs from one broker to another. */
export interface Source<Delivery> {
  readonly broker: string;
  readonly queue: string;
  readonly logger: Logger;
  readonly idOf: (delivery: Delivery) => unknown;
  /** What its headers say; nothing of it is checked. */
  readonly traceOf: (delivery: Delivery) => Partial<TraceContext>;
  readonly open: (take: Take<Delivery>, concurrency: number, stopping: AbortSignal) => Promise<Deliveries>;
}

/** The trace context in a delivery's headers, as a relay sends it. */
export function traceIn(header: (name: 'traceparent' | 'tracestate') => unknown): Partial<TraceContext> {
  return { traceParent: header('traceparent') as string, traceState: header('tracestate') as string };
}

const firstRestMs = 1000;
const longestRestMs = 60_000;

/** @throws InvalidOptionError */
export function resolveConsumerOptions<Delivery>(
  { consumer, concurrency = 10, read }: ConsumerOptions<Delivery>,
  queue: string,
  readUsual: (delivery: Delivery) => Message,
): Required<ConsumerOptions<Delivery>> {
  return {
    consumer: checkedText('consumer', consumer ?? queue),
    concurrency: checkedInteger('concurrency', concurrency, 1, 1000),
    read: read ?? readUsual,
  };
}

/** Has a unit of work handle what comes from a queue, and connects anew when the connection is lost. */
export class Consumer<Em extends EntityManager, Delivery> implements RunningConsumer {
  readonly #source: Source<Delivery>;
  readonly #jobs: HandlesMessages<Em>;
  readonly #handle: HandleMessage<Em>;
  readonly #options: Required<ConsumerOptions<Delivery>>;
  readonly #stopping = new AbortController();
  readonly #running = new Set<Promise<void>>();
  readonly #waiting: Array<() => void> = [];
  readonly #failures = new BackOff(firstRestMs, longestRestMs);
  #free: number;
  #done: Promise<void> = Promise.resolve();

  constructor(
    source: Source<Delivery>,
    jobs: HandlesMessages<Em>,
    options: Required<ConsumerOptions<Delivery>>,
    handle: HandleMessage<Em>,
  ) {
    this.#source = source;
    this.#jobs = jobs;
    this.#handle = handle;
    this.#options = options;
    this.#free = options.concurrency;
  }

  /** Rejects if the first connection fails, or there is no such queue. */
  async start(): Promise<this> {
    // Deliveries come in the context in which the connection was opened.
    const first = await outside(() => this.#open());
    this.#done = outside(() => this.#run(first));

    return this;
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#done;
  }

  async #run(first: Deliveries): Promise<void> {
    const { signal } = this.#stopping;
    const { broker, queue, logger } = this.#source;
    let open: Deliveries | null = first;

    while (!signal.aborted) {
      if (open !== null) {
        const stopped = new Promise<'stopped'>(resolve => {
          signal.addEventListener('abort', () => resolve('stopped'), { once: true });
        });
        const reason = await Promise.race([open.closed, stopped]);
        if (reason === 'stopped') {
          break;
        }
        logger.warn(
          { event: 'consumer_disconnected', queue, error: reason },
          `lost the connection to ${broker}; reconnecting`,
        );
        await open.close();
      }
      open = await this.#reopen();
    }

    await open?.end();
    await Promise.all(this.#running);
    await open?.close();
  }

  /** Null: not yet, or never again. */
  async #reopen(): Promise<Deliveries | null> {
    const { broker, queue, logger } = this.#source;
    try {
      const open = await this.#open();
      this.#failures.reset();
      logger.info({ event: 'consumer_connected', queue }, `reconnected to ${broker}`);
      return open;
    } catch {
      await sleep(this.#failures.next(), this.#stopping.signal);
      return null;
    }
  }

  #open(): Promise<Deliveries> {
    const take: Take<Delivery> = (delivery, answer) => {
      const taken = this.#answer(delivery, answer).finally(() => this.#running.delete(taken));
      this.#running.add(taken);
      return taken;
    };

    return this.#source.open(take, this.#options.concurrency, this.#stopping.signal);
  }

  async #answer(delivery: Delivery, answer: (answer: Answer) => Promise<void>): Promise<void> {
    const reply = await this.#inTurn(() => this.#replyTo(delivery));

    if (reply.kind === 'requeue') {
      if (reply.error !== null) {
        this.#say('message_not_handled', 'could not handle a message; it will be redelivered', delivery, reply.error);
      }
    } else if (reply.kind === 'reject') {
      this.#say('message_rejected', "rejected a message; the broker won't redeliver it", delivery, reply.error);
    } else {
      this.#failures.reset();
    }

    try {
      await answer(
        reply.kind === 'requeue' ? { kind: 'requeue', afterMs: reply.afterMs ?? this.#failures.next() } : reply,
      );
    } catch {
      // The connection is closed: it is delivered again, and recognised.
    }
  }

  async #replyTo(delivery: Delivery): Promise<Reply> {
    if (this.#stopping.signal.aborted) {
      return { kind: 'requeue', afterMs: 0, error: null };
    }

    let message: Message;
    try {
      message = this.#options.read(delivery);
    } catch (error) {
      return { kind: 'reject', error };
    }
    return replyOf(this.#jobs, message, this.#options.consumer, this.#handle, this.#source.traceOf(delivery));
  }

  /** So many callbacks at once, and the others in the order of their delivery. */
  async #inTurn<T>(work: () => Promise<T>): Promise<T> {
    if (this.#free === 0) {
      await new Promise<void>(resolve => this.#waiting.push(resolve));
    } else {
      this.#free--;
    }

    try {
      return await work();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) {
        this.#free++;
      } else {
        next();
      }
    }
  }

  #say(event: string, what: string, delivery: Delivery, error: unknown): void {
    const { queue, logger, idOf } = this.#source;
    logger.warn({ event, queue, messageId: idOf(delivery), error }, what);
  }
}
