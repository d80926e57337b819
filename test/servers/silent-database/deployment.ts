import { setTimeout as delay } from 'node:timers/promises';
import { Jobs } from '../../../src/index.ts';
import { brokerAt } from '../../brokers/support/topic-clients.ts';
import type { Child } from '../../support/child.ts';
import { closeOrm, createTables, type TestOrm } from '../../support/orm.ts';
import { patience } from '../../support/until.ts';
import type { Link } from './links.ts';
import type { Call } from './service.ts';
import { connect, createEffectTable, messageOf, type Order, type Settings } from './shop.ts';

/** A running service.ts, and an ORM that observes its database directly. */
export class Deployment {
  readonly orm: TestOrm;
  readonly service: Child;
  readonly #settings: Settings;
  readonly #jobs: Jobs;
  #calls = 0;
  #isTerminated = false;

  /** @param settings with the database's own URL */
  static async start(settings: Settings, link: Link): Promise<Deployment> {
    const orm = await connect(settings);
    await createTables(orm);
    await orm.em.execute(createEffectTable);

    const clientUrl = Object.assign(new URL(settings.clientUrl), { port: link.port }).href;
    const service = link.spawn('test/servers/silent-database/service.ts', [JSON.stringify({ ...settings, clientUrl })]);
    // A call can race with the exit.
    service.process.stdin!.on('error', () => {});
    await service.line('ready');

    return new Deployment(settings, orm, service);
  }

  private constructor(settings: Settings, orm: TestOrm, service: Child) {
    this.orm = orm;
    this.service = service;
    this.#settings = settings;
    this.#jobs = new Jobs({ orm });
  }

  /** The events of the service's warnings and errors. */
  get logged(): string[] {
    return [...new Set(this.service.stdout().match(/(?<=^log .*"event":")\w+/gm))];
  }

  get output(): string {
    return this.service.stdout().replace(/^#\d+ (submitted|ack|ok)\n/gm, '') + this.service.stderr();
  }

  get isRunning(): boolean {
    return this.service.process.exitCode === null && this.service.process.signalCode === null;
  }

  /** Resolves with the call's result, or with `rejected` and its error. */
  call(call: Call, order?: Order): Promise<string> {
    const number = ++this.#calls;
    this.service.process.stdin!.write(`${JSON.stringify([number, call, order])}\n`);

    return this.until(`${call}()`, () => new RegExp(`^#${number} (.*)\n`, 'm').exec(this.service.stdout())?.[1]);
  }

  /** Submits a job and consumes a message with this id, and repeats each call until it succeeds, as a client does. */
  async order(id: string): Promise<void> {
    await Promise.all([this.repeat('submit', 'submitted', { id }), this.repeat('consume', 'ack', { id })]);
  }

  async repeat(call: Call, result: string, order?: Order): Promise<void> {
    await this.until(
      `${call}() to return ${result}`,
      async () => this.#isTerminated || (await this.call(call, order)) === result,
    );
  }

  /** Sends messages to the service's consumer, as another service does. */
  async send(orders: readonly Order[]): Promise<void> {
    const messages = orders.map(order => messageOf(this.#settings.name, order));
    await this.#jobs.outbox.addAndFlush(this.orm.em.fork(), messages);

    const relay = this.#jobs.relay({ transport: brokerAt(this.#settings.natsUrl) });
    await relay.start();
    await this.untilSent().finally(() => relay.stop());
  }

  async untilSent(): Promise<void> {
    await this.until('the outbox to be empty', async () => (await this.#jobs.outbox.counts()).pending === 0);
  }

  /** Sorted, each as `<handler> <order id>`. */
  async effects(): Promise<string[]> {
    const rows = await this.orm.em.fork().execute("select concat(handler, ' ', order_id) as effect from effect");

    return rows.map(({ effect }) => effect as string).sort();
  }

  async untilEffects(expected: readonly string[]): Promise<void> {
    await this.until(`the effects ${expected.join()}`, async () => {
      const effects = await this.effects();
      return expected.every(effect => effects.includes(effect));
    });
  }

  /** Polls slowly, because dozens of cases wait at once. The default limit shows by how much two minutes are missed. */
  async until<T>(what: string, look: () => T | false | undefined | Promise<T | false>, limitMs = 200_000): Promise<T> {
    const goOn = patience(() => what, limitMs);

    for (;;) {
      const found = await look();
      if (found) return found;
      if (!this.isRunning) throw new Error(`The service exited before ${what}.`);

      goOn();
      await delay(500);
    }
  }

  /** Sends SIGTERM. Calls are no longer repeated, as behind an HTTP server that has closed. */
  terminate(): void {
    this.#isTerminated = true;
    this.service.process.kill('SIGTERM');
  }

  async stop(): Promise<void> {
    await this.service.kill();
    await closeOrm(this.orm);
  }
}
