import { describe, expect, test } from '@jest/globals';
import { Assignments, TopicHistory } from '../../src/transports/kafka/assignments.ts';
import type { Offset } from '../../src/transports/kafka/client.ts';
import { parseCommit, PartitionProgress } from '../../src/transports/kafka/partition-progress.ts';
import { Topics } from '../../src/transports/kafka/topics.ts';
import type { DeliveryHandle } from '../../src/transports/source.ts';
import { forSeeds, type Random } from '../support/property.ts';

const partition = { topic: 'orders', partition: 0 };
const log = { cluster: 'cluster', topic: 'id' };

/** One partition of a broker, with its group's commit, and the records that any owner has finished. */
class Partition {
  readonly #random: Random;
  readonly finished = new Set<string>();
  topicId = 0;
  offsets: number[] = [];
  end = 0;
  commit: Offset = partition;

  constructor(random: Random) {
    this.#random = random;
    this.end = random.oneOf([0, 0, 35, 2 ** 40]);
  }

  /** The gaps are transaction markers and aborted records. */
  append(count: number): void {
    for (let n = 0; n < count; n++) {
      if (this.#random.chance(0.8)) this.offsets.push(this.end++);
      else this.end += this.#random.oneOf([1, 2, 50_000]);
    }
  }

  compact(): void {
    this.offsets = this.offsets.filter(() => this.#random.chance(0.9));
  }

  /** Kafka deletes the commit, but the running owner writes another. */
  recreate(): void {
    [this.offsets, this.end, this.commit] = [[], 0, partition];
    this.topicId++;
  }

  unfinished(): number[] {
    return this.offsets.filter(offset => !this.finished.has(`${this.topicId}/${offset}`));
  }
}

/** A consumer that starts from the group's commit. */
class Owner {
  readonly open: Array<{ readonly record: string; readonly handle: DeliveryHandle }> = [];
  readonly assignments: Assignments;
  readonly topicId: number;
  readonly #partition: Partition;
  #position: number;
  isCommitLost = false;

  constructor(state: Partition) {
    this.#partition = state;
    this.topicId = state.topicId;
    this.assignments = new Assignments({
      client: { commit: ([offset]) => this.#land(offset!) },
      intake: {
        take: ({ offset }, handle) => void this.open.push({ record: `${state.topicId}/${offset}`, handle }),
        dropRevoked() {},
        topicRecreated() {},
        warn(text) {
          throw new Error(text);
        },
      },
      clusterId: 'cluster',
      history: new TopicHistory(),
    });
    const topics = new Topics([{ name: 'orders', topicId: { base64: `id${state.topicId}` }, partitions: [] }]);
    const start = this.assignments.assign(partition, state.commit, topics);
    this.#position = Math.max(start.offset ?? state.commit.offset ?? 0, 0);
  }

  fetch(count: number): void {
    const state = this.#partition;
    // `auto.offset.reset`.
    if (this.#position > state.end) this.#position = 0;
    const offsets = state.offsets.filter(offset => offset >= this.#position).slice(0, count);

    for (const offset of offsets) {
      const before = this.open.length;
      this.assignments.receive({ ...partition, offset, timestamp: 0, value: null });
      const isSkipped = this.open.length === before;
      if (isSkipped && this.topicId === state.topicId && !state.finished.has(`${state.topicId}/${offset}`)) {
        throw new Error(`The unfinished record ${offset} was skipped.`);
      }
      this.#position = offset + 1;
    }
    if (offsets.length < count) this.assignments.reachEnd({ ...partition, offset: (this.#position = state.end) });
  }

  finish(index: number): void {
    const [{ record, handle }] = this.open.splice(index, 1) as [Owner['open'][0]];
    this.#partition.finished.add(record);
    handle.answer({ kind: 'ack' });
  }

  #land(commit: Offset): void {
    const state = this.#partition;
    if (this.topicId === state.topicId && state.unfinished()[0]! < commit.offset!) {
      throw new Error(`The offset ${commit.offset} passes an unfinished record.`);
    }
    if (commit.metadata!.length >= 4096) throw new Error('Kafka would refuse the metadata.');
    if (!this.isCommitLost) state.commit = commit;
  }
}

test('no unfinished record is committed or skipped, whatever the gaps, owners and metadata', async () => {
  let [runs, skips, cuts] = [0, 0, 0];

  await forSeeds(1000, random => {
    const state = new Partition(random);
    // Thousands of open records exceed the metadata's limit.
    const scale = ++runs % 250 === 0 ? 2000 : 12;
    const earlier: Owner[] = [];
    let owner = new Owner(state);

    for (let step = 0; step < 80; step++) {
      const action = random.integer(0, 19);
      if (action < 3) {
        state.append(random.integer(0, scale));
      } else if (action < 8) {
        owner.fetch(random.integer(1, scale));
      } else if (action < 13) {
        const actor = random.chance(0.8) ? owner : random.oneOf([owner, ...earlier]);
        for (let n = random.integer(0, 8); n > 0 && actor.open.length > 0; n--) {
          actor.finish(random.integer(0, actor.open.length - 1));
        }
      } else if (action < 16) {
        owner.isCommitLost = random.chance(0.2);
        // An earlier owner has nothing to commit, even after a late answer.
        for (const each of [owner, ...earlier]) each.assignments.commit();
        if ((state.commit.metadata ?? '').length >= 4000) cuts++;
      } else if (action < 18) {
        if (random.chance(0.7)) owner.assignments.commit(owner.assignments.all);
        owner.assignments.revoke([partition]);
        earlier.push(owner);
        state.commit = altered(state, random);
        if (parseCommit(state.commit)?.unfinished.length) skips++;
        owner = new Owner(state);
      } else if (action === 18) {
        state.compact();
      } else if (random.chance(0.2)) {
        state.recreate();
      }
    }

    owner.assignments.commit(owner.assignments.all);
    owner = new Owner(state);
    owner.fetch(Infinity);
    while (owner.open.length > 0) owner.finish(owner.open.length - 1);
    owner.assignments.commit();
    expect({ unfinished: state.unfinished(), offset: state.commit.offset }).toEqual({
      unfinished: [],
      offset: state.end,
    });
  });
  expect(skips).toBeGreaterThan(500);
  expect(cuts).toBeGreaterThan(0);
});

/** What a tool or another client may leave: an earlier offset with our metadata, or other metadata. */
function altered({ commit, topicId }: Partition, random: Random): Offset {
  const isOfOldTopic = parseCommit(commit)?.log.topic !== `id${topicId}`;
  if (isOfOldTopic || random.chance(0.8)) return commit;

  return random.chance(0.5)
    ? { ...commit, offset: Math.max(commit.offset! - random.integer(1, 20), 0) }
    : { ...commit, metadata: random.oneOf(['', 'pc:AAAB', 'mikro-orm-jobs:2:a', `${commit.metadata},`]) };
}

test('any metadata is either ignored, or has ascending offsets that begin with the committed one', () =>
  forSeeds(1000, random => {
    let metadata = 'mikro-orm-jobs:1:cluster:id:a,1,5,zz';
    for (let n = random.integer(1, 3); n > 0; n--) {
      metadata = random.mutate(metadata, [',', ':', '-', '0', 'z'.repeat(300), ' ', '\0', '\n', 'é', '.']);
    }
    const parsed = parseCommit({ offset: 10, metadata });
    const offsets = parsed === null ? [10] : [...parsed.unfinished, parsed.end];

    expect(offsets[0]).toBe(10);
    expect(offsets.every(Number.isSafeInteger)).toBe(true);
    expect(offsets).toEqual(offsets.toSorted((a, b) => a - b));
  }));

test('the metadata of a commit has a fixed format', () => {
  const commit = { offset: 40, metadata: 'mikro-orm-jobs:1:cluster:id:14,2,1m' };
  const progress = new PartitionProgress(parseCommit(commit));
  progress.moveTo(40);

  expect(parseCommit(commit)).toEqual({ log, unfinished: [40, 42], end: 100 });
  expect(progress.commit(log)).toEqual(commit);
});

test('after a truncation, the offsets that were finished are read again, and earlier open ones stay open', () => {
  const progress = new PartitionProgress({ log, unfinished: [3, 7], end: 20 });
  for (let offset = 3; offset < 10; offset++) if (progress.read(offset)) progress.open.set(offset, {});

  expect(progress.read(5)).toBe(true);
  expect(parseCommit(progress.commit(log)!)).toEqual({ log, unfinished: [3], end: 6 });
});

test('a log that ends before the finished offsets was truncated, so its new records are read', () => {
  const commit = { ...partition, offset: 5, metadata: 'mikro-orm-jobs:1:cluster:id0:5,z' };
  const state = { commit, topicId: 0, end: 7, offsets: [5, 6], finished: new Set(['0/6']) };
  const owner = new Owner(state as never);
  owner.fetch(10);
  state.offsets.push(state.end++);
  owner.fetch(10);

  expect(owner.open.map(({ record }) => record)).toEqual(['0/5', '0/7']);
});

test("a mirror's commit keeps its offset, and neither skips records nor rewinds", () => {
  const state = {
    commit: { ...partition, offset: 5, metadata: 'mikro-orm-jobs:1:source:other:5,z' },
    topicId: 0,
    end: 8,
  };
  const owner = new Owner({ ...state, offsets: [4, 5, 6, 7], finished: new Set() } as never);
  owner.fetch(10);

  expect(owner.open.map(({ record }) => record)).toEqual(['0/5', '0/6', '0/7']);
});

describe('without topic ids', () => {
  const zeroUuid = 'AAAAAAAAAAAAAAAAAAAAAA';
  const topicsWith = (base64: string) => new Topics([{ name: 'orders', topicId: { base64 }, partitions: [] }]);
  const commitWith = (id: string) => ({ ...partition, offset: 5, metadata: `mikro-orm-jobs:1:cluster:${id}:5` });

  function newAssignments() {
    const reports: string[] = [];
    const topicRecreated = (_: string, __: number, outcome: string) => void reports.push(outcome);
    const intake = { take() {}, dropRevoked() {}, warn() {}, topicRecreated };
    const history = new TopicHistory();

    return {
      reports,
      assignments: new Assignments({ client: { commit() {} }, intake, clusterId: 'cluster', history }),
    };
  }

  test.each([
    ['a commit of 1.4.0, after an upgrade', zeroUuid, 'id'],
    ['a commit without an id, after an upgrade', '', 'id'],
    ['a commit with an id, from a broker that is not upgraded yet', 'id', zeroUuid],
  ])('%s rewinds nothing', (_, committedId, currentId) => {
    const { assignments, reports } = newAssignments();

    expect(assignments.assign(partition, commitWith(committedId), topicsWith(currentId))).toEqual(partition);
    expect(reports).toEqual([]);
  });

  test('an id that appears under a running consumer is not a new topic, but a later change is', () => {
    const { assignments } = newAssignments();
    assignments.assign(partition, partition, topicsWith(zeroUuid));
    const found = ['id', zeroUuid, 'other'].map(id => assignments.findRecreated(topicsWith(id)));

    expect(found).toEqual([undefined, undefined, 'orders']);
  });

  test.each([
    ['a first commit', [undefined, 5, 9], []],
    ['a topic that stays deleted', [5, undefined, undefined], []],
    ['a commit that disappears and returns', [5, undefined, 5, 9], ['suspected']],
  ])('the reports for %s', (_, offsets, expected) => {
    const { assignments, reports } = newAssignments();
    assignments.assign(partition, partition, topicsWith(zeroUuid));
    for (const offset of offsets) assignments.checkCommits([{ ...partition, ...(offset && { offset }) }]);

    expect(reports).toEqual(expected);
  });
});
