import { Assignments, TopicHistory } from '../../../src/transports/kafka/assignments.ts';
import { nameOf, type Offset } from '../../../src/transports/kafka/client.ts';
import { partitionFinder } from '../../../src/transports/kafka/consumer.ts';
import { parseCommit } from '../../../src/transports/kafka/partition-progress.ts';
import type { KafkaRecord } from '../../../src/transports/kafka/record.ts';
import { Topics } from '../../../src/transports/kafka/topics.ts';
import type { Intake, Source } from '../../../src/transports/source.ts';
import { Broker, Link, rawRecordOf, type BrokerParts } from './broker.ts';
import type { Process } from './rules.ts';
import { consumerName, type Sent } from './setup.ts';

interface Partition {
  readonly topic: string;
  readonly partition: number;
  readonly records: Sent[];
  readonly timestamps: number[];
  committed?: Offset;
  owner?: Member | undefined;
}

const pollMs = 2000;
const leaveAfterMs = 3000;
const inboxPatienceMs = 25_000;

/** Like a Kafka topic with one group: each partition has one owner, which reads on from the last committed offset. */
export class PartitionedBroker extends Broker<Member> {
  readonly partitions = Array.from({ length: this.parts.setup.partitions }, (_, partition): Partition => ({
    topic: 'orders',
    partition,
    records: [],
    timestamps: [],
  }));
  readonly #histories = new Map<Process, TopicHistory>();

  override sourceFor(process: Process): Source<KafkaRecord> {
    const history = this.#histories.getOrInsert(process, new TopicHistory());
    return {
      ...super.sourceFor(process),
      partitionOf: nameOf,
      owns: partition => history.owned.has(partition!),
      ownPartition: partitionFinder(history, topic => topic, consumerName),
    };
  }

  publish(sent: Sent): void {
    const hash = sent.key?.charCodeAt(0) ?? this.parts.random.integer(0, 99);
    const { records, timestamps, owner } = this.partitions[sent.partition ?? hash % this.partitions.length]!;
    records.push(sent);
    timestamps.push(Date.now());
    owner?.schedule();
  }

  unfinished(): Sent[] {
    return this.partitions.flatMap(({ records, committed }) => {
      const isPassed = passedBy(committed);
      return records.filter((_, offset) => !isPassed(offset));
    });
  }

  /** A member may get back a partition that it has just given up, as with an eager assignor. */
  rebalance(): void {
    const { time, random } = this.parts;
    for (const partition of this.partitions) {
      const { owner } = partition;
      if (owner && random.chance(0.6)) time.after(random.integer(0, 500), () => owner.revoke(partition), owner.process);
    }
    this.#assignFree();
  }

  /** The coordinator refuses the commits of a member that has lost the partition. */
  commit(member: Member, committed: Offset): void {
    const partition = this.partitions[committed.partition]!;
    if (partition.owner !== member || member.isBroken) return;

    const [wasPassed, isPassed] = [passedBy(partition.committed), passedBy(committed)];
    partition.committed = committed;
    for (const [offset, sent] of partition.records.entries()) {
      if (isPassed(offset) && !wasPassed(offset)) this.parts.rules.offsetPassed(sent);
    }
  }

  free(member: Member, partitions: readonly Partition[]): void {
    for (const partition of partitions) if (partition.owner === member) partition.owner = undefined;
    this.#assignFree();
  }

  remove(member: Member): void {
    this.links.delete(member);
    this.free(member, this.partitions);
  }

  protected connect(process: Process, intake: Intake<KafkaRecord>): Member {
    const member = new Member(this.parts, process, intake, this, this.#histories.get(process)!);
    this.links.add(member);
    this.rebalance();
    return member;
  }

  #assignFree(): void {
    const { time, random } = this.parts;
    if (this.links.size === 0) return;

    for (const partition of this.partitions.filter(({ owner }) => owner === undefined)) {
      const owner = (partition.owner = random.oneOf([...this.links]));
      time.after(random.oneOf([1, 100, 500]), () => owner.assign(partition), owner.process);
    }
  }
}

function passedBy(committed: Offset | undefined): (offset: number) => boolean {
  const { unfinished = [], end = committed?.offset ?? 0 } = parseCommit(committed ?? {}) ?? {};
  const open = new Set(unfinished);

  return offset => offset < end && !open.has(offset);
}

/** Stands for `GroupMember` and its client. The library's `Assignments` makes its deliveries and its commits. */
class Member extends Link {
  readonly #topic: PartitionedBroker;
  readonly #assignments: Assignments;
  /** The offset of the next record of each assigned partition. */
  readonly #positions = new Map<Partition, number>();
  #inboxSeenAt = this.parts.time.now;

  constructor(
    parts: BrokerParts,
    process: Process,
    intake: Intake<KafkaRecord>,
    topic: PartitionedBroker,
    history: TopicHistory,
  ) {
    super(parts, process, intake);
    this.#topic = topic;
    this.#assignments = new Assignments({
      client: { commit: offsets => offsets.forEach(offset => topic.commit(this, offset)) },
      intake: {
        ...intake,
        take: (record, handle) =>
          this.take(topic.partitions[record.partition]!.records[record.offset]!, record, handle),
      },
      clusterId: 'cluster',
      history,
    });
    this.#poll();
  }

  assign(partition: Partition): void {
    if (!this.isOpen || this.isBroken) return;

    this.parts.rules.note(this.process, `gets partition ${partition.partition}`);
    const topics = Object.assign(new Topics(), { partitionCountOf: () => this.#topic.partitions.length });
    this.#assignments.assign(partition, partition.committed, topics);
    this.#positions.set(partition, partition.committed?.offset ?? 0);
    this.intake.lookForReplays();
    this.schedule();
  }

  revoke(partition: Partition): void {
    if (this.isBroken || !this.#positions.delete(partition)) return;

    this.parts.rules.note(this.process, `loses partition ${partition.partition}`);
    this.#assignments.commit();
    this.#assignments.revoke([partition]);
    this.#topic.free(this, [partition]);
  }

  override async end(): Promise<void> {
    this.parts.time.after(leaveAfterMs, () => void this.close());
  }

  protected hasDeliveries(): boolean {
    return this.intake.freeCapacity() > 0 && this.#readable().length > 0;
  }

  protected deliverNext(): void {
    const [partition, offset] = this.parts.random.oneOf(this.#readable());
    this.#positions.set(partition, offset + 1);
    const { records, timestamps } = partition;
    this.#assignments.receive(rawRecordOf(records[offset]!, partition.partition, offset, timestamps[offset]));
  }

  protected abandon(): void {
    this.#positions.clear();
    this.#assignments.commit();
    this.#assignments.revoke(this.#assignments.all);
  }

  protected leave(): void {
    this.#topic.remove(this);
  }

  #readable(): Array<[Partition, number]> {
    return [...this.#positions].filter(([{ records }, offset]) => offset < records.length);
  }

  /** A member polls to stay in its group, and so takes a record even while its consumer is busy or stopping. */
  #poll(): void {
    const { time } = this.parts;
    if (!this.isOpen || this.isBroken) return;

    const { all } = this.#assignments;
    const load = all.reduce((sum, each) => sum + each.load, 0);
    if (load < this.intake.window.maxHeld && this.#readable().length > 0) this.deliverNext();
    this.#assignments.commit();

    if (all.some(each => each.load > 0 && time.now - each.answeredAt > 10_000)) void this.intake.checkInbox();
    if (!this.intake.isInboxDown()) this.#inboxSeenAt = time.now;
    if (time.now - this.#inboxSeenAt > inboxPatienceMs) this.intake.reconnect();
    time.after(pollMs, () => this.#poll());
  }
}
