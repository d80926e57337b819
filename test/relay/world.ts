import type { EntityManager } from '@mikro-orm/postgresql';
import type { Message, OutboxOptions } from '../../src/core/messages/message.ts';
import type { OutgoingMessage, PublishAnswer, Transport } from '../../src/core/messages/transport.ts';
import { jobEntities } from '../../src/entities/index.ts';
import { Jobs } from '../../src/jobs.ts';
import type { RelayOptions } from '../../src/relay/relay-options.ts';
import type { Relay } from '../../src/relay/relay.ts';
import { ManualClock } from '../executor/support/manual-clock.ts';
import { Log } from '../executor/support/log.ts';
import { createOrm, type Driver, type TestOrm } from '../support/orm.ts';

export type Answer = (messages: readonly OutgoingMessage[]) => readonly PublishAnswer[] | void;

/** A receiver that records what it accepts and responds as the test specifies. If `answer` throws, the call rejects. */
export class Receiver implements Transport {
  readonly calls: string[][] = [];
  readonly taken: OutgoingMessage[] = [];
  closed = 0;
  answer: Answer = () => {};

  async publish(messages: readonly OutgoingMessage[]): Promise<readonly PublishAnswer[] | void> {
    this.calls.push(messages.map(({ id }) => id));
    const answers = this.answer(messages);
    this.taken.push(...messages.filter((_, index) => !(answers?.[index] instanceof Error)));

    return answers;
  }

  async close(): Promise<void> {
    this.closed++;
  }

  get ids(): string[] {
    return this.taken.map(({ id }) => id);
  }
}

/** An application that sends messages, with its own database and a manual clock. */
export class World {
  readonly orm: TestOrm;
  readonly clock = new ManualClock();
  readonly log = new Log();
  readonly jobs: Jobs<EntityManager>;
  readonly receiver = new Receiver();
  readonly #relays: Relay[] = [];

  constructor(orm: TestOrm) {
    this.orm = orm;
    this.jobs = new Jobs({ orm, clock: this.clock, logger: this.log, notifications: false });
  }

  static async open(driver: Driver): Promise<World> {
    return new World(await createOrm(driver, jobEntities));
  }

  /** Resets for the next test: deletes all messages and recreates everything else. */
  async refreshed(): Promise<World> {
    await this.stop();
    for (const box of ['inbox', 'outbox']) await this.orm.em.fork().execute(`delete from durable_${box}_message`);

    return new World(this.orm);
  }

  relay(options: Partial<RelayOptions> = {}): Relay {
    const relay = this.jobs.relay({ transport: this.receiver, pollInterval: 10, ...options });
    this.#relays.push(relay);

    return relay;
  }

  async stop(): Promise<void> {
    await Promise.all(this.#relays.splice(0).map(relay => relay.stop()));
  }

  /** In one transaction, in this order. */
  async add(
    messages: ReadonlyArray<Partial<Message> & { readonly id: string }>,
    options?: OutboxOptions,
  ): Promise<void> {
    await this.jobs.unitOfWork.execute(async ({ outbox }) => {
      messages.forEach(message => outbox.add(aMessage(message), options));
    });
  }

  async message(id: string) {
    return (await this.jobs.outbox.get(id))!;
  }
}

export function aMessage(message: Partial<Message> & { readonly id: string }): Message {
  return { name: 'order.placed', version: '1', content: '{"order":1}', ...message };
}

export function ids(count: number, prefix = 'm'): Array<{ readonly id: string }> {
  return Array.from({ length: count }, (_, index) => ({ id: `${prefix}-${index + 1}` }));
}
