import { afterAll, afterEach, beforeAll } from '@jest/globals';
import type { Message as KafkaJsMessage } from 'kafkajs';
import { jobEntities, Jobs, type JobsOptions } from '../../../src/index.ts';
import { kafka, type HandleMessage, type KafkaConsumerOptions } from '../../../src/transports/kafka/index.ts';
import { Log } from '../../executor/support/log.ts';
import { eventually } from '../../faults/processes/support/wait.ts';
import { createOrm, dropOrm, type TestOrm } from '../../support/orm.ts';
import { documentRecord, KafkaPeer } from './kafka-peer.ts';
import { KafkaCluster, type KafkaClusterOptions } from './kafka-server.ts';

type Options = Partial<JobsOptions<TestOrm['em']>>;

export interface Setting {
  cluster: KafkaCluster;
  peer: KafkaPeer;
  orm: TestOrm;
  /** Creates a service, which is stopped after the test. */
  service(partitions?: number, options?: Options): Promise<Service>;
}

/** Starts a broker and a PostgreSQL database for the tests of a file. */
export function useKafka(clusterOptions?: KafkaClusterOptions): Setting {
  const services: Service[] = [];
  const setting = {
    async service(partitions = 1, options) {
      const service = new Service(setting, options);
      services.push(service);
      await setting.peer.createTopic(service.name, partitions);
      return service;
    },
  } as Setting;

  beforeAll(async () => {
    setting.orm = await createOrm('postgresql', jobEntities);
    setting.cluster = await KafkaCluster.start(clusterOptions);
    setting.peer = await KafkaPeer.connect(setting.cluster.brokers);
    await setting.orm.em.fork().execute('create table effect (n serial, service text, id text)');
  }, 600_000);
  afterEach(() => Promise.all(services.splice(0).map(service => service.stop())));
  afterAll(() => Promise.all([setting.peer.close(), dropOrm(setting.orm)]));
  // A hook of its own also runs if the setup has failed halfway.
  afterAll(() => setting.cluster?.stop());

  return setting;
}

let count = 0;

/** A topic and a group of one name, whose replicas write a row for each message. The ids are `key/number`. */
export class Service {
  readonly name = `service-${process.pid}-${Date.now().toString(36)}-${++count}`;
  readonly log = new Log();
  readonly jobs: Jobs<TestOrm['em']>;
  readonly #setting: Setting;
  readonly #consumers: Array<{ stop(): Promise<void> }> = [];

  constructor(setting: Setting, options: Options = {}) {
    this.#setting = setting;
    // The default backoff would add seconds to each failure.
    const unitOfWork = { retry: { base: '200ms', cap: '300ms' }, maxFailures: 1000, ...options.unitOfWork } as const;
    this.jobs = new Jobs({ orm: setting.orm, logger: this.log, notifications: false, ...options, unitOfWork });
  }

  /** Starts a replica, which calls `before` ahead of each effect. */
  start(before: (id: string) => unknown = () => {}, options: Partial<KafkaConsumerOptions> = {}) {
    return this.consume(async ({ em }, { id }) => {
      await before(id);
      await this.book(em, [id]);
    }, options);
  }

  async consume(handle: HandleMessage<TestOrm['em']>, options: Partial<KafkaConsumerOptions> = {}) {
    const broker = kafka({ connection: this.#setting.cluster.connection, logger: this.log });
    // A member learns of a rebalance with its next heartbeat, by default after up to 3 s.
    const config = options.config?.['group.protocol']
      ? options.config
      : { 'heartbeat.interval.ms': 200, ...options.config };
    // One `Jobs` would refuse a second handler for the group.
    const replica = { unitOfWork: this.jobs.unitOfWork };
    const consumer = await broker.consume(
      replica,
      { group: this.name, topics: [this.name], ...options, config },
      handle,
    );
    this.#consumers.push(consumer);

    return consumer;
  }

  async book(em: TestOrm['em'], ids: readonly string[]): Promise<void> {
    const rows = ids.map(() => '(?, ?)').join();
    await em.execute(
      `insert into effect (service, id) values ${rows}`,
      ids.flatMap(id => [this.name, id]),
    );
  }

  send(ids: readonly string[], fields: Partial<KafkaJsMessage> = {}): Promise<void> {
    return this.sendRecords(ids.map(id => ({ ...documentRecord(id, keyOf(id)), ...fields })));
  }

  sendRecords(records: readonly KafkaJsMessage[]): Promise<void> {
    return this.#setting.peer.send(this.name, records);
  }

  /** The ids, in the order of their effects. */
  async effects(): Promise<string[]> {
    const rows = await this.#setting.orm.em
      .fork()
      .execute('select id from effect where service = ? order by n', [this.name]);
    return rows.map(({ id }) => id as string);
  }

  async untilEffects(total: number): Promise<string[]> {
    return eventually(async () => {
      const effects = await this.effects();
      return effects.length >= total ? effects : null;
    });
  }

  async commit(partition = 0): Promise<{ offset: number; metadata: string | null }> {
    return (await this.#setting.peer.commits(this.name, this.name))[partition]!;
  }

  async untilNoLag(): Promise<void> {
    await eventually(async () => (await this.#setting.peer.lag(this.name, this.name)) === 0);
  }

  async untilGroup(state: string): Promise<void> {
    await eventually(async () => (await this.#setting.peer.groupState(this.name)) === state);
  }

  async isHealthy(): Promise<boolean> {
    return (await this.jobs.health()).checks.messages?.status === 'ok';
  }

  async listed() {
    return (await this.jobs.inbox.list({ consumers: [this.name] })).messages;
  }

  /** How many messages wait for each held key. */
  async heldKeys(): Promise<Record<string, number>> {
    const { keys } = await this.jobs.inbox.heldKeys({ consumers: [this.name] });
    return Object.fromEntries(keys.map(({ key, waiting }) => [key, waiting.count]));
  }

  replayAll(options: { readonly outOfOrder?: boolean } = {}) {
    return this.jobs.inbox.replayAll({ consumers: [this.name] }, { limit: 'all', ...options });
  }

  async stop(): Promise<void> {
    await Promise.all(this.#consumers.splice(0).map(consumer => consumer.stop()));
  }
}

/** `each` ids for each of `keys` keys, interleaved. */
export function idsOf(keys: number, each: number, prefix = 'k'): string[] {
  return Array.from({ length: keys * each }, (_, n) => `${prefix}${n % keys}/${Math.floor(n / keys)}`);
}

/** Equal for two lists with the same ids, and the same order within each key. */
export function byKey(ids: readonly string[]): string[] {
  return ids.toSorted((a, b) => keyOf(a).localeCompare(keyOf(b)));
}

export function notYet(): never {
  throw new Error('not yet');
}

function keyOf(id: string): string {
  return id.split('/')[0]!;
}
