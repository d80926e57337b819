import { describe, expect, test } from '@jest/globals';
import { Buffers, isRecord, PartitionBuffer, type Entry } from '../../src/transports/kafka/buffers.ts';
import { StallWatch, type Statistics } from '../../src/transports/kafka/statistics.ts';
import { forSeeds, type Random } from '../support/property.ts';

const MiB = 2 ** 20;
const end = (offset: number, partition = 0): Entry => ({ topic: 't', partition, offset });
/** Only the length of a value is read. */
const record = (offset: number, bytes = 1, partition = 0): Entry => {
  return { ...end(offset, partition), timestamp: 0, value: { length: bytes } as Buffer };
};

interface Simulated {
  readonly partition: number;
  readonly buffer: PartitionBuffer;
  readonly bytes: number;
  /** The records in its log. */
  end: number;
  handed: number;
  /** How many records of others were handed over since its own last one, while it had one buffered. */
  passed: number;
}

/** A member whose client is as unfair as librdkafka can be: it always serves the first partition that isn't paused. */
class Member {
  readonly buffers = new Buffers();
  readonly all: Simulated[];

  constructor(sizes: readonly number[], records: number) {
    this.all = sizes.map((bytes, partition) => {
      return { partition, bytes, buffer: new PartitionBuffer(), end: records, handed: 0, passed: 0 };
    });
  }

  get bytes(): number {
    return this.all.reduce((sum, { buffer }) => sum + buffer.bytes, 0);
  }

  /** Polls until all partitions are paused or read. A response has a megabyte, or one larger record. */
  fetch(): void {
    for (;;) {
      for (const { buffer } of this.buffers.dueToggles(this.all)) buffer.isPaused = !buffer.isPaused;
      const each = this.all.find(({ buffer, end }) => !buffer.isPaused && buffer.next < end);
      if (each === undefined) return;

      const { buffer, bytes, partition } = each;
      const count = Math.min(this.buffers.pollCount(this.all.length), each.end - buffer.next, Math.ceil(MiB / bytes));
      for (let n = 0; n < count; n++) this.buffers.add(buffer, record(buffer.next, bytes, partition));
    }
  }

  step(): void {
    this.fetch();
    this.handOver();
  }

  handOver(): Simulated | undefined {
    const ready = this.all.filter(({ buffer }) => buffer.entries.length > 0);
    if (ready.length === 0) return undefined;

    const { partition, offset } = this.buffers.take(this.buffers.choose(ready.map(({ buffer }) => buffer)));
    const chosen = this.all[partition]!;
    if (offset !== chosen.handed++) throw new Error(`Partition ${partition} has a gap or a repeat at ${offset}.`);
    for (const each of ready) each.passed = each === chosen ? 0 : each.passed + 1;

    return chosen;
  }
}

function backlogs(random: Random): Member {
  const sizes = random.oneOf([[300], [10_000], [MiB], [10, 5000, MiB]]);
  const length = random.oneOf([1, 2, 12, 50, 256]);

  return new Member(
    Array.from({ length }, () => random.oneOf(sizes)),
    Infinity,
  );
}

describe('under a client that always prefers the same partitions', () => {
  test('the buffers stay bounded, each keeps its order, and no partition starves', () =>
    forSeeds(25, random => {
      const member = backlogs(random);
      const count = member.all.length;
      const perStep = random.oneOf([1, 10]);

      for (let step = 0; step < (12 * count + 100) / perStep; step++) {
        member.fetch();
        for (let n = 0; n < perStep; n++) member.handOver();

        expect(member.bytes).toBeLessThan(72 * MiB);
        expect(Math.max(...member.all.map(({ passed }) => passed))).toBeLessThanOrEqual(2 * count);
      }
      expect(member.all.filter(({ handed }) => handed === 0).map(({ partition }) => partition)).toEqual([]);
    }));

  test('a burst in a quiet partition gets half of the places, however many backlogs there are', () =>
    forSeeds(25, random => {
      const member = new Member(Array(random.integer(2, 60)).fill(random.oneOf([10, 2000])), Infinity);
      const quiet = Object.assign(member.all.at(-1)!, { end: 0 });
      for (let n = random.integer(0, 40); n >= 0; n--) member.step();

      quiet.end = random.integer(1, 40);
      for (let n = 0; n < 2 * quiet.end; n++) member.step();

      expect(quiet.handed).toBe(quiet.end);
    }));

  test('once the sizes of more large records than fit are known, a quiet record passes them', () =>
    forSeeds(10, random => {
      const count = random.integer(70, 200);
      const member = new Member([...Array(count).fill(MiB), 300], Infinity);
      const quiet = Object.assign(member.all.at(-1)!, { end: 0 });
      for (let n = count + random.integer(0, 100); n >= 0; n--) member.step();

      quiet.end = 1;
      for (let n = 0; n < 2; n++) member.step();

      expect(quiet.handed).toBe(1);
    }));
});

test('the large records of blocked partitions keep no other partition paused', () => {
  const buffers = new Buffers();
  const all = Array.from({ length: 32 }, (_, n) => ({ buffer: new PartitionBuffer(), isOverShare: n < 3 }));
  for (const { buffer } of all.slice(0, 4)) {
    buffers.add(buffer, record(0, 9 * MiB));
    buffer.isPaused = true;
  }
  buffers.take(all[3]!.buffer);

  expect(buffers.dueToggles(all)).toEqual([all[3]]);
});

describe('a buffer', () => {
  function after(...entries: Entry[]) {
    const [buffers, buffer] = [new Buffers(), new PartitionBuffer()];
    for (const entry of entries) buffers.add(buffer, entry);
    const taken = Array.from({ length: buffer.entries.length }, () => buffers.take(buffer));

    return [taken.map(each => (isRecord(each) ? each.offset : `end ${each.offset}`)), buffer.bytes];
  }

  test('keeps an end before the records that were appended after it', () => {
    expect(after(record(4), end(6), record(6))).toEqual([[4, 'end 6', 6], 0]);
  });

  test.each([
    ['a truncated log', [record(5), record(7)], [4, 5, 7]],
    ['a re-created topic', [end(0)], ['end 0']],
  ])('drops the records that %s no longer has', (_, later, left) => {
    expect(after(record(4), record(5, 9), record(6), end(7), ...later)).toEqual([left, 0]);
  });

  test('counts headers', () => {
    const buffer = new PartitionBuffer();
    new Buffers().add(buffer, { ...record(0), headers: [{ large: Buffer.alloc(MiB) }] } as Entry);

    expect(buffer.bytes).toBeGreaterThan(MiB);
  });
});

describe('a partition that does not advance', () => {
  type Tick = { fetches: number; timeouts?: number; state?: string; end?: number; other?: number };

  /** Partition 0 stays at offset 5. Partition 1 has a backlog if `other` is its offset. */
  function problemAfter(tickAt: (n: number) => Tick): string | null {
    const watch = new StallWatch();
    const statisticsAt = (n: number): Statistics => {
      const { fetches, timeouts = 0, state = 'UP', end = 100, other } = tickAt(n);
      const partitions = [
        { broker: 1, next_offset: 5, ls_offset: end },
        { broker: 1, next_offset: other ?? n, ls_offset: other === undefined ? n : 1e6 },
      ];
      const broker = { nodeid: 1, state, rxidle: 0, req: { Fetch: fetches }, req_timeouts: timeouts };
      return { cgrp: { state: 'up', join_state: 'steady' }, brokers: { broker }, topics: { t: { partitions } } };
    };

    return [0, 1, 2, 3, 4, 5, 6].map(n => watch.check(statisticsAt(n), [end(0, 0), end(0, 1)])).at(-1)!;
  }
  const slow = (n: number) => ({ fetches: 1 + Math.floor(n / 4), timeouts: Math.floor(n / 4), other: 0 });

  test.each<[string, (n: number) => Tick, RegExp]>([
    ['beside live traffic', n => ({ fetches: 50 * n }), /can't be read at offset 5$/],
    ['without a connection', () => ({ fetches: 1, state: 'TRY_CONNECT', end: 5 }), /unreachable broker$/],
    ['if its fetches time out before it knows its end', n => ({ ...slow(n), end: -1001 }), /time out/],
    ['if its fetches time out since it was up to date', n => ({ ...slow(n), end: 5 }), /time out/],
  ])('is reported %s', (_, tickAt, problem) => {
    expect(problemAfter(tickAt)).toMatch(problem);
  });

  test.each<[string, (n: number) => Tick]>([
    ['while a backlog fills the responses', n => ({ fetches: 50 * n, other: 100 * n })],
    ['while a slow broker has answered only a few fetches', n => ({ fetches: n })],
    ['while one long fetch runs', () => ({ fetches: 1, other: 0 })],
    ['if it is up to date, even after a timeout', n => ({ fetches: 50 * n, timeouts: Number(n > 4), end: 5 })],
  ])('is not reported %s', (_, tickAt) => {
    expect(problemAfter(tickAt)).toBeNull();
  });
});
