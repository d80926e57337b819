import { Jobs, PermanentError, type JobsOptions, type Message } from '../../../src/index.ts';
import type { HandleMessage } from '../../../src/transports/message-handler.ts';
import { Log } from '../../executor/support/log.ts';
import { eventually } from '../../faults/processes/support/wait.ts';
import type { TestOrm } from '../../support/orm.ts';
import type { RawQueue, RawServer } from './raw-queues.ts';
import { brokerAt } from './topic-clients.ts';

export type Options = Partial<JobsOptions<TestOrm['em']>>;

let count = 0;

/** A service with one queue. Its messages' ids are their names. */
export class Billing {
  readonly name = `billing-${++count}`;
  readonly log = new Log();
  /** The messages whose handlers have returned. */
  readonly handled: Message[] = [];
  readonly jobs: Jobs<TestOrm['em']>;
  readonly #server: RawServer;
  readonly #orm: TestOrm;
  readonly #consumers: Array<{ stop(): Promise<void> }> = [];
  queue!: RawQueue;

  constructor(server: RawServer, orm: TestOrm, options: Options = {}) {
    this.#server = server;
    this.#orm = orm;
    this.jobs = new Jobs({ orm, logger: this.log, notifications: false, ...options });
  }

  get ids(): string[] {
    return this.handled.map(({ id }) => id);
  }

  async declare(deliveries?: number, durable?: object): Promise<this> {
    this.queue = await this.#server.declare(this.name, deliveries, durable);
    return this;
  }

  /** Starts a replica. The one that receives looks for replays at once. */
  start(before: (id: string) => unknown = () => {}, options: object = {}) {
    return this.consume(async (_, message) => {
      await before(message.id);
      this.handled.push(message);
    }, options);
  }

  async consume(handle: HandleMessage<TestOrm['em']>, options: object = {}) {
    const source = { ...this.queue.source, ...options };
    // One `Jobs` would refuse a second handler for the queue.
    const replica = { unitOfWork: this.jobs.unitOfWork };
    const consumer = await brokerAt(this.#server.url, this.log).consume(replica, source as never, handle);
    this.#consumers.push(consumer);

    return consumer;
  }

  async send(ids: readonly string[], key: string | null = 'order:42', headers: object = {}): Promise<void> {
    for (const id of ids) {
      await this.queue.send(bodyOf(id), { ...(key !== null && { 'ordering-key': key }), ...headers });
    }
  }

  /** Runs a bad deployment until it has rejected this many messages in total. They give up their keys. */
  async reject(total: number, options: object = {}): Promise<void> {
    const consumer = await this.start(fail, options);
    await this.untilRejected(total);
    await consumer.stop();
  }

  async untilRejected(total: number): Promise<void> {
    await eventually(() => this.queue.rejected() >= total);
  }

  replayAll() {
    return this.jobs.inbox.replayAll({ consumers: [this.name] }, { limit: 'all', outOfOrder: true });
  }

  replay(id: string) {
    return this.jobs.inbox.replay(id, this.name, { outOfOrder: true });
  }

  get(id: string) {
    return this.jobs.inbox.get(id, this.name);
  }

  async listed() {
    return (await this.jobs.inbox.list({ consumers: [this.name] })).messages;
  }

  /** The state of each message in the table of contents, or in that of receipts. */
  async states(table: 'content' | 'message' = 'content'): Promise<Record<string, string>> {
    const rows = await this.sql(`select message_id, state from durable_inbox_${table} where consumer = ?`, [this.name]);
    return Object.fromEntries(rows.map(row => [row.message_id, row.state]));
  }

  async untilNoContent(): Promise<void> {
    await eventually(async () => Object.keys(await this.states()).length === 0);
  }

  sql(text: string, values: unknown[] = []): Promise<Array<Record<string, string>>> {
    return this.#orm.em.fork().execute(text, values);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#consumers.splice(0).map(consumer => consumer.stop()));
  }
}

export function bodyOf(id: string, content = `{"of":"${id}"}`): string {
  return JSON.stringify({ id, name: 'order.changed', version: '1', content });
}

export function fail(): never {
  throw new PermanentError('a bad deployment');
}

/** Reads the relay's format on any broker, and adds properties. */
export function readWith(added: (id: string) => object) {
  return (delivery: { data?: Uint8Array; content?: Uint8Array; value?: Uint8Array }) => {
    const message = JSON.parse(Buffer.from((delivery.data ?? delivery.content ?? delivery.value)!).toString());
    return { ...message, ...added(message.id) };
  };
}
