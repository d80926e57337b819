import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { setInterval } from 'node:timers/promises';
import { Jobs } from '../../src/index.ts';
import { kafka } from '../../src/transports/kafka/index.ts';
import { Log } from '../executor/support/log.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { spawnNode, type Child } from '../support/child.ts';
import { createOrm, dbNameOf, dropOrm, type TestOrm } from '../support/orm.ts';
import { describeWithKafka } from './support/describe-with-kafka.ts';
import { entities, Entry, inOrder, positionsOf, post } from './support/entries.ts';
import { KafkaPeer } from './support/kafka-peer.ts';
import { KafkaCluster } from './support/kafka-server.ts';

const variants = [
  { title: 'classic protocol, singly', protocol: 'classic' },
  { title: 'classic protocol, in batches', protocol: 'classic', isBatched: true },
  { title: 'classic protocol, static members', protocol: 'classic', isStatic: true },
  { title: 'consumer protocol, singly', protocol: 'consumer' },
  { title: 'consumer protocol, in batches', protocol: 'consumer', isBatched: true },
  { title: 'consumer protocol, static members', protocol: 'consumer', isStatic: true },
];
const accounts = Array.from({ length: 24 }, (_, index) => String(index));
const sessionTimeoutMs = 10_000;
const patienceMs = 120_000;
const cleanups: Array<() => unknown> = [];
let cluster: KafkaCluster;
let peer: KafkaPeer;

describeWithKafka('three replicas on three Kafka nodes', () => {
  beforeAll(async () => {
    const settings = () => ({
      'group.consumer.min.session.timeout.ms': sessionTimeoutMs,
      'group.consumer.session.timeout.ms': sessionTimeoutMs,
      'group.consumer.min.heartbeat.interval.ms': 1000,
      'group.consumer.heartbeat.interval.ms': 1000,
    });
    cluster = await KafkaCluster.start({ nodes: 3, settings });
    peer = await KafkaPeer.connect(cluster.brokers);
  });
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  });
  afterAll(async () => {
    await peer.close();
    await cluster.stop();
  });

  test.each(variants)(
    'each message takes effect once and in order through restarts, a freeze and kills: $title',
    async variant => {
      const index = variants.indexOf(variant);
      const service = await Service.start(`postings-${index}`, variant);
      await service.untilAllWork();

      for (const replica of [0, 1, 2]) await service.replace(replica, 'SIGTERM').then(() => service.untilAllWork());
      await Promise.all([0, 1, 2].map(replica => service.replace(replica, 'SIGTERM')));
      await service.untilAllWork();

      await service.freezeUntilTakeover(1);
      await service.untilAllWork();

      await service.replace(0, 'SIGKILL');
      await service.untilAllWork();

      const node = cluster.nodes[index % 3]!.process;
      await node.crash();
      await service.untilCaughtUp().finally(() => node.start());
      await untilReplicated(service.topic);

      await service.stop();
      expect(await positionsOf(service.orm)).toEqual(inOrder(accounts, service.rounds));
    },
    900_000,
  );
});

/** Three consuming processes, and a relay that sends a message for each account every second. */
class Service {
  readonly topic: string;
  readonly orm: TestOrm;
  rounds = 0;
  readonly #variant: (typeof variants)[number];
  readonly #replicas: Child[] = [];
  #isPosting = true;
  #posting?: Promise<void>;

  private constructor(topic: string, orm: TestOrm, variant: (typeof variants)[number]) {
    this.topic = topic;
    this.orm = orm;
    this.#variant = variant;
  }

  static async start(topic: string, variant: (typeof variants)[number]): Promise<Service> {
    const orm = await createOrm('postgresql', entities);
    cleanups.push(() => dropOrm(orm));
    await peer.createTopic(topic, 6);
    const service = new Service(topic, orm, variant);
    await Promise.all([0, 1, 2].map(index => service.#startReplica(index)));

    const jobs = new Jobs({ orm, logger: new Log() });
    const relay = jobs.relay({ transport: kafka({ connection: cluster.connection }) });
    await relay.start();
    service.#posting = service.#keepPosting(jobs);
    cleanups.push(() => service.#stopPosting().finally(() => relay.stop()));

    return service;
  }

  /** A static member's successor has the same id, so it starts after the exit, as in a StatefulSet. */
  async replace(index: number, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const replica = this.#replicas[index]!;
    const ended = signal === 'SIGTERM' ? terminate(replica) : replica.kill();
    if (this.#variant.isStatic) await ended;

    await Promise.all([ended, this.#startReplica(index)]);
  }

  async freezeUntilTakeover(index: number): Promise<void> {
    const { process: frozen } = this.#replicas[index]!;
    const writer = String(frozen.pid);
    const owned = Object.keys(await positionsOf(this.orm, { writer, position: await this.untilAllWork() }));
    frozen.kill('SIGSTOP');

    const takenOver = { account: owned, position: { $gt: this.rounds } };
    await eventually(async () => (await this.orm.em.fork().count(Entry, takenOver)) > 0, patienceMs);
    frozen.kill('SIGCONT');
  }

  /** Waits for a new position that all current replicas have shared, and returns it. */
  untilAllWork(): Promise<number> {
    const writers = this.#replicas.map(replica => String(replica.process.pid));
    const statement = `select position from entry where position >= ? and writer in (?)
      group by position having count(*) >= ? and count(distinct writer) = 3`;
    const values = [this.rounds, writers, accounts.length];

    return eventually(async () => (await this.orm.em.fork().execute(statement, values))[0]?.position, patienceMs);
  }

  /** Waits until the next position has taken effect in all accounts. */
  async untilCaughtUp(position = this.rounds + 1): Promise<void> {
    await eventually(async () => (await this.orm.em.fork().count(Entry, { position })) >= accounts.length, patienceMs);
  }

  async stop(): Promise<void> {
    await this.#stopPosting();
    await this.untilCaughtUp(this.rounds - 1);
    await eventually(async () => (await peer.lag(this.topic, this.topic).catch(() => null)) === 0, patienceMs);
    await Promise.all(this.#replicas.map(terminate));
  }

  async #startReplica(index: number): Promise<void> {
    const { protocol, isBatched, isStatic } = this.#variant;
    const config = {
      'group.protocol': protocol,
      ...(protocol === 'classic' && { 'session.timeout.ms': sessionTimeoutMs, 'heartbeat.interval.ms': 1000 }),
      ...(isStatic && { 'group.instance.id': `replica-${index}` }),
    };
    const settings = {
      dbName: dbNameOf(this.orm),
      connection: cluster.connection,
      topic: this.topic,
      config,
      isBatched,
    };
    const replica = spawnNode('test/kafka/programs/posting-replica.ts', [JSON.stringify(settings)]);
    cleanups.push(() => replica.kill());
    this.#replicas[index] = replica;

    await replica.line('started');
  }

  async #keepPosting(jobs: Jobs): Promise<void> {
    for await (const _ of setInterval(1000)) {
      if (!this.#isPosting) return;
      await post(this.orm, jobs, this.topic, accounts, this.rounds++);
    }
  }

  async #stopPosting(): Promise<void> {
    this.#isPosting = false;
    await this.#posting;
  }
}

/** Fails unless the replica exits by itself, with code 0. */
async function terminate(replica: Child): Promise<void> {
  const { process: child } = replica;
  child.kill('SIGTERM');
  await eventually(() => child.exitCode ?? child.signalCode);

  if (child.exitCode !== 0) throw new Error(`Ended with ${child.exitCode ?? child.signalCode}\n${replica.stderr()}`);
}

/** The next test kills another node, which needs all three in sync. */
async function untilReplicated(topic: string): Promise<void> {
  await eventually(async () => {
    const metadata = await peer.admin.fetchTopicMetadata({ topics: [topic, '__consumer_offsets'] }).catch(() => null);
    return metadata?.topics.flatMap(({ partitions }) => partitions).every(({ isr }) => isr.length === 3);
  }, patienceMs);
}
