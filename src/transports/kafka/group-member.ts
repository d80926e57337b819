import { promisify } from 'node:util';
import { sha256 } from '../../core/basics/text.ts';
import type { Deliveries, Intake } from '../source.ts';
import { Assignments } from './assignments.ts';
import { connect, createClient, disconnect, loadClients, nameOf } from './client.ts';
import type { AdminClient, ConsumerClient, KafkaError, Offset, Partition } from './client.ts';
import { errorCodes } from './error-codes.ts';
import { Fetcher, queueNonEmpty } from './fetcher.ts';
import { MemberHealth } from './member-health.ts';
import type { KafkaConfig } from './options.ts';
import type { KafkaRecord } from './record.ts';
import { Topics } from './topics.ts';

export interface Subscription {
  readonly config: KafkaConfig;
  readonly topics: readonly string[];
  /** The first id that the consumer has seen of each topic. It outlasts a connection. */
  readonly firstTopicIds: Map<string, string>;
}

interface Connected {
  readonly client: ConsumerClient;
  readonly admin: AdminClient;
  readonly clusterId: string;
}

interface Rebalance {
  readonly isAssign: boolean;
  readonly partitions: Partition[];
}

const startTimeoutMs = 10_000;
const requestTimeoutMs = 2000;
const commitEveryMs = 1000;
/** How long a stopping member keeps its partitions for the callbacks that still run. */
const leaveAfterMs = 3000;

/** One membership in a consumer group. The client reconnects and rejoins by itself, so only a fatal error ends it. */
export class GroupMember implements Deliveries {
  #fail!: (error: Error | undefined) => void;
  readonly closed = new Promise<Error | undefined>(resolve => (this.#fail = resolve));
  readonly #subscription: Subscription;
  readonly #intake: Intake<KafkaRecord>;
  readonly #client: ConsumerClient;
  readonly #admin: AdminClient;
  readonly #assignments: Assignments;
  readonly #fetcher: Fetcher;
  readonly #health: MemberHealth;
  readonly #closing = new AbortController();
  /** The loop applies them between two fetches, so that no fetch returns a record of an old assignment. */
  readonly #rebalances: Rebalance[] = [];
  readonly #commitTimer: NodeJS.Timeout;
  #leaveTimer: NodeJS.Timeout | undefined;
  #loop: Promise<void>;
  #left: Promise<void> | undefined;

  /** Rejects if the cluster is unreachable, a topic is missing, or a topic or the group is refused. */
  static async join(subscription: Subscription, intake: Intake<KafkaRecord>): Promise<GroupMember> {
    const { KafkaConsumer, AdminClient } = await loadClients();
    const client = newClient(KafkaConsumer, subscription.config);
    await connect(client, startTimeoutMs);

    try {
      const admin = AdminClient.createFrom(client);
      const topics = await Topics.describe(admin, namedIn(subscription), startTimeoutMs);
      const problem = topics.problem() ?? (await refusalOfGroup(client, subscription));
      if (problem !== null) throw new Error(`Could not consume from Kafka: ${problem}.`);

      // The hash is short, and has no separator of the commit's metadata.
      const clusterId = sha256(await promisify(client.clusterId.bind(client))(startTimeoutMs)).slice(0, 12);
      client.subscribe(subscription.topics);
      return new GroupMember(subscription, intake, { client, admin, clusterId });
    } catch (error) {
      await disconnect(client);
      throw error;
    }
  }

  private constructor(
    subscription: Subscription,
    intake: Intake<KafkaRecord>,
    { client, admin, clusterId }: Connected,
  ) {
    this.#subscription = subscription;
    this.#intake = intake;
    this.#client = client;
    this.#admin = admin;
    const assignments = new Assignments({ client, intake, clusterId, firstTopicIds: subscription.firstTopicIds });
    this.#assignments = assignments;
    this.#health = new MemberHealth({
      client,
      admin,
      intake,
      assignments,
      namedTopics: namedIn(subscription),
      closing: this.#closing.signal,
      fail: this.#fail,
    });
    this.#fetcher = new Fetcher({ client, intake, assignments, warn: text => this.#health.warn(text) });

    client.on('rebalance', ({ code }: KafkaError, partitions: Partition[]) => {
      this.#rebalances.push({ isAssign: code === errorCodes.ERR__ASSIGN_PARTITIONS, partitions });
      this.#fetcher.interrupt();
      if (this.#closing.signal.aborted) this.#loop = this.#loop.then(() => this.#applyRebalances());
    });
    this.#commitTimer = setInterval(() => assignments.commit(), commitEveryMs);
    this.#loop = this.#run().catch(this.#fail);
  }

  /** The member keeps polling meanwhile, so that it delays no rebalance. A long callback must not idle its partitions. */
  async end(): Promise<void> {
    this.#leaveTimer ??= setTimeout(() => void this.close(), leaveAfterMs).unref();
  }

  requeueAndClose(): Promise<void> {
    return this.close();
  }

  close(): Promise<void> {
    return (this.#left ??= this.#leave());
  }

  async #run(): Promise<void> {
    const { signal } = this.#closing;

    while (!signal.aborted) {
      await this.#fetcher.fetch();
      await this.#fetcher.wait(signal);
      await this.#applyRebalances();
    }
  }

  async #applyRebalances(): Promise<void> {
    for (const { isAssign, partitions } of this.#rebalances.splice(0)) {
      try {
        await (isAssign ? this.#assign(partitions) : this.#revoke(partitions));
      } catch (error) {
        this.#fail(error as Error);
        // A closing client refuses an assignment, but still waits for an answer.
        await attempt(() => this.#client.unassign());
      }
    }
  }

  get #isIncremental(): boolean {
    return this.#client.rebalanceProtocol() === 'COOPERATIVE';
  }

  async #assign(partitions: Partition[]): Promise<void> {
    const client = this.#client;
    const starts =
      partitions.length === 0 || this.#closing.signal.aborted ? partitions : await this.#startsOf(partitions);
    client[this.#isIncremental ? 'incrementalAssign' : 'assign'](starts);
    // A partition stays paused from an earlier assignment.
    if (partitions.length > 0) client.resume(partitions);
  }

  /** Without the commits' metadata, the finished records are read again, and the inbox skips them. */
  async #startsOf(partitions: Partition[]): Promise<Offset[]> {
    const names = partitions.map(({ topic }) => topic);
    const [commits, topics = new Topics()] = await Promise.all([
      attempt(() => this.#committed(partitions)),
      attempt(() => Topics.describe(this.#admin, names)),
    ]);
    const byName = new Map(commits?.map(commit => [nameOf(commit), commit]));

    return partitions.map(each => this.#assignments.assign(each, byName.get(nameOf(each)), topics));
  }

  async #revoke(partitions: Partition[]): Promise<void> {
    this.#commitAll();
    this.#assignments.revoke(partitions);
    if (this.#isIncremental) this.#client.incrementalUnassign(partitions);
    else this.#client.unassign();
  }

  /** librdkafka completes a revocation only when the commit has been answered. */
  #commitAll(): void {
    const { all } = this.#assignments;
    if (all.length > 0 && !this.#client.assignmentLost()) this.#assignments.commit(all);
  }

  #committed(partitions: Partition[]): Promise<Offset[]> {
    return promisify(this.#client.committed.bind(this.#client))(partitions, requestTimeoutMs);
  }

  async #leave(): Promise<void> {
    this.#closing.abort();
    clearInterval(this.#commitTimer);
    clearTimeout(this.#leaveTimer);
    await this.#loop;
    await this.#applyRebalances();

    const { all } = this.#assignments;
    await attempt(() => this.#commitAll());
    this.#assignments.revoke(all);
    if (all.length === 0) await attempt(() => this.#unsubscribe());
    await this.#health.settled();
    await disconnect(this.#client);
    this.#intake.setBlocked(null);
    this.#fail(undefined);
  }

  /** librdkafka closes a member without partitions before it has left, and the group then waits for its session to end. */
  async #unsubscribe(): Promise<void> {
    // A static member keeps its place for its successor.
    if (this.#subscription.config['group.instance.id'] !== undefined) return;

    this.#client.unsubscribe();
    // The coordinator answers a connection's requests in order, so any answer to this one follows that to LeaveGroup.
    await this.#committed([{ topic: namedIn(this.#subscription)[0] ?? 'any', partition: 0 }]);
  }
}

/** The client's callbacks retain nothing but the client, because the addon never frees them. */
function newClient(KafkaConsumer: new (config: KafkaConfig) => ConsumerClient, config: KafkaConfig): ConsumerClient {
  const client: ConsumerClient = createClient(KafkaConsumer, {
    ...config,
    // With a function, the client emits `rebalance` and waits for our answer.
    rebalance_cb: () => {},
    queue_non_empty_cb: () => client.emit(queueNonEmpty),
  });

  return client;
}

/**
 * A refused client finds no coordinator, and queues the reason like a record. `describeGroups()` would crash the process
 * then. A user who may only describe the group passes, and is refused when joining.
 */
async function refusalOfGroup(client: ConsumerClient, subscription: Subscription): Promise<string | null> {
  const partition = { topic: namedIn(subscription)[0] ?? 'any', partition: 0 };
  if (await attempt(() => promisify(client.committed.bind(client))([partition], requestTimeoutMs))) return null;

  client.setDefaultConsumeTimeout(0);
  const error = await new Promise<KafkaError | null>(resolve => client.consume(1, resolve));
  const group = subscription.config['group.id'] as string;

  return error?.code === errorCodes.ERR_GROUP_AUTHORIZATION_FAILED
    ? `this user isn't authorized to join the group "${group}"`
    : null;
}

function namedIn({ topics }: Subscription): string[] {
  return topics.filter(topic => !topic.startsWith('^'));
}

/** For a step whose failure changes nothing that follows. */
async function attempt<T>(step: () => T | Promise<T>): Promise<T | undefined> {
  try {
    return await step();
  } catch {
    return undefined;
  }
}
