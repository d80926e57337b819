import type { EventEmitter } from 'node:events';

type Method = (this: EventEmitter, ...args: unknown[]) => unknown;
type Partition = { readonly topic: string; readonly partition: number };

// Taken before virtual time replaces them.
const { setTimeout: setRealTimeout, clearTimeout: clearRealTimeout } = globalThis;
const methodsWithCallback = /^(connect|disconnect|clusterId|getMetadata|describeTopics|committed|consume|flush)$/;

/** Tracks the calls to Confluent's client, whose sockets and threads Node.js doesn't see. */
class KafkaCalls {
  /** The most clients that were connected at once. */
  peakClients = 0;
  readonly #clients = new Set<EventEmitter>();
  /** For each client, how many callbacks and delivery reports it owes. */
  readonly #owed = new Map<EventEmitter, number>();
  /** The assigned partitions that have delivered a record or their end. Null before the first subscription. */
  #fetched: Set<number> | null = null;
  #onAnswer = () => {};

  get partitions(): number | null {
    return this.#fetched?.size ?? null;
  }

  async install(): Promise<void> {
    type Classes = Record<'Producer' | 'KafkaConsumer' | 'AdminClient', { prototype: object; createFrom: Method }>;
    const { Producer, KafkaConsumer, AdminClient } = (
      (await import('@confluentinc/kafka-javascript' as string)) as { default: Classes }
    ).default;

    for (const { prototype } of [Producer, KafkaConsumer]) {
      this.#countCallbacks(prototype);
      after(
        prototype,
        'connect',
        client => (this.peakClients = Math.max(this.peakClients, this.#clients.add(client).size)),
      );
      after(prototype, 'disconnect', client => this.#clients.delete(client));
      after(prototype, 'removeAllListeners', client => this.#clients.delete(client));
    }
    after(AdminClient, 'createFrom', (_, __, admin) => this.#countCallbacks(admin as object));
    after(Producer.prototype, 'produce', client => this.#owe(client, 1));
    after(Producer.prototype, 'emit', (client, [event]) => event === 'delivery-report' && this.#owe(client, -1));
    // A closed producer sends no more reports.
    after(Producer.prototype, 'emit', (client, [event]) => event === 'disconnected' && this.#owed.delete(client));
    this.#followPartitions(KafkaConsumer.prototype);
  }

  /** Resolves to true when a call has been answered within this real time, and at once to false if none is open. */
  async answersWithin(ms: number): Promise<boolean> {
    if (this.#owed.size === 0 || ms <= 0) return false;

    return new Promise(resolve => {
      const timer = setRealTimeout(() => resolve(false), ms);
      this.#onAnswer = () => {
        clearRealTimeout(timer);
        resolve(true);
      };
    });
  }

  #countCallbacks(target: object): void {
    for (const name in target) {
      if (!methodsWithCallback.test(name)) continue;

      const original = Reflect.get(target, name) as Method;
      const owe = this.#owe.bind(this);
      Reflect.set(target, name, function (this: EventEmitter, ...args: unknown[]) {
        const done = args.at(-1);
        if (typeof done !== 'function') return original.apply(this, args);

        const result = original.call(this, ...args.slice(0, -1), (...results: unknown[]) => {
          owe(this, -1);
          done(...results);
        });
        owe(this, 1);
        return result;
      });
    }
  }

  #followPartitions(consumer: object): void {
    after(consumer, 'subscribe', () => (this.#fetched = new Set()));
    after(consumer, 'disconnect', () => this.#fetched?.clear());
    after(consumer, 'incrementalUnassign', (_, [revoked]) => {
      for (const { partition } of revoked as Partition[]) this.#fetched!.delete(partition);
    });
    after(consumer, 'emit', (_, [event, place]) => {
      if (event === 'data' || event === 'partition.eof') this.#fetched!.add((place as Partition).partition);
    });
  }

  #owe(client: EventEmitter, change: number): void {
    const count = (this.#owed.get(client) ?? 0) + change;
    if (count === 0) this.#owed.delete(client);
    else this.#owed.set(client, count);
    if (change < 0) this.#onAnswer();
  }
}

export const kafkaCalls = new KafkaCalls();

function after(
  target: object,
  name: string,
  listener: (client: EventEmitter, args: unknown[], result: unknown) => unknown,
): void {
  const original = Reflect.get(target, name) as Method;

  Reflect.set(target, name, function (this: EventEmitter, ...args: unknown[]) {
    const result = original.apply(this, args);
    listener(this, args, result);
    return result;
  });
}
