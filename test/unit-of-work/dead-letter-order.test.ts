import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { jobEntities, Jobs, PermanentError } from '../../src/index.ts';
import { inboxAccess, type InboxAccess } from '../../src/unit-of-work/broker-call.ts';
import { Log } from '../executor/support/log.ts';
import { createOrm, drivers, dropOrm, type TestOrm } from '../support/orm.ts';
import { forSeeds, type Random } from '../support/property.ts';

/** A dead letter of the one key. Its times are in ms. */
interface Letter {
  readonly id: string;
  readonly triedAt: number;
  readonly sentAt?: number;
  readonly arrivedAt?: number;
  readonly source?: string;
  readonly partition?: string;
  readonly position?: number;
  readonly isRedelivery?: boolean;
  readonly isOrdered?: boolean;
  /** Whether it has failed in its turn, after all stored letters of its key. */
  readonly isInTurn?: boolean;
  /** Stored by version 1.4.0. */
  readonly isLegacy?: boolean;
}

const epoch = Date.UTC(2030, 0, 1);
let orm: TestOrm;
let count = 0;

describe.each(drivers)('the order of stored dead letters with %s', driver => {
  const seeds = driver === 'sqlite' ? 25 : 4;

  beforeAll(async () => void (orm = await createOrm(driver, jobEntities)));
  afterAll(() => dropOrm(orm));

  test('is that of sending, however topics and partitions are read, and also if they are stored at once', () =>
    forSeeds(seeds, async random => {
      const positions = random.array(4, 4, () => random.oneOf([0, 5, 1000]));
      const lags = positions.map(() => random.integer(100, 130));
      const letters = random.array(2, 20, () => random.integer(0, 3));
      const sent = letters.map((lane, index) => ({
        id: `m${index}`,
        source: `shop/topic-${lane % 2}`,
        partition: String(lane),
        position: (positions[lane]! += random.integer(1, 3)),
        sentAt: index,
        triedAt: index + lags[lane]!,
      }));

      expect(await orderOf(shuffled(sent, random), { atOnce: random.chance(0.5) })).toEqual(idsOf(sent));
    }));

  test('is that of the positions in a stream, with rows of version 1.4.0, and whenever it was created again', () =>
    forSeeds(seeds, async random => {
      let [position, offset] = [0, 0];
      const restartsAt = random.oneOf([3, 8, Infinity]);
      const sent = Array.from({ length: 12 }, (_, index) => {
        if (index === restartsAt) [position, offset] = [0, 1000];
        // Competing consumers try the messages in any order.
        const times = { sentAt: offset + index, triedAt: offset + 20 + random.integer(0, 50) };
        const isLegacy = index < restartsAt && random.chance(0.4);
        return { id: `m${index}`, position: ++position, ...times, isLegacy };
      });
      const stored = [sent.slice(0, restartsAt), sent.slice(restartsAt)].flatMap(each => shuffled(each, random));

      expect(await orderOf(stored)).toEqual(idsOf(sent));
    }));

  test.each<[string, Letter[]]>([
    [
      "follows a partition's offsets, although its producers' clocks differ",
      [
        { id: 'first', position: 1, sentAt: 90, triedAt: 10 },
        { id: 'second', position: 2, sentAt: 5, triedAt: 11 },
      ],
    ],
    [
      "follows a partition's offsets, although an unreadable record with an early timestamp is tried first",
      [
        { id: 'second', partition: '0', position: 2, sentAt: 1, triedAt: 505 },
        { id: 'first', partition: '0', position: 1, sentAt: 600, triedAt: 520 },
      ],
    ],
    [
      'puts the records of a topic that was created again behind the old ones',
      [
        { id: 'second', partition: '0', position: 0, sentAt: 5000, triedAt: 5001 },
        { id: 'first', partition: '0', position: 9, sentAt: 1, triedAt: 2 },
      ],
    ],
    [
      "doesn't compare offsets with a Kafka record of version 1.4.0, whose topic is unknown",
      [
        { id: 'first', source: 'shop', position: 9, triedAt: 10, isLegacy: true },
        { id: 'second', partition: '0', position: 0, sentAt: 5, triedAt: 20 },
      ],
    ],
    [
      'includes the messages that get their key from a redelivery',
      [false, true].flatMap(isOrdered => [
        { id: 'first', partition: '0', position: 9, sentAt: 1, triedAt: 3, isOrdered },
        { id: 'second', partition: '1', position: 0, sentAt: 2, triedAt: 3, isOrdered },
      ]),
    ],
    [
      'follows the first deliveries of a queue, although competing consumers try them in another order',
      [
        { id: 'second', arrivedAt: 2, triedAt: 3 },
        { id: 'first', arrivedAt: 1, triedAt: 9 },
      ],
    ],
    [
      'follows the first tries if a redelivery has replaced the first delivery',
      [
        { id: 'first', arrivedAt: 8, triedAt: 9, isRedelivery: true },
        { id: 'second', arrivedAt: 2, triedAt: 10 },
      ],
    ],
    [
      'puts a redelivered message back before the later ones',
      [
        { id: 'second', arrivedAt: 5, triedAt: 5 },
        { id: 'first', arrivedAt: 90, triedAt: 1 },
      ],
    ],
    [
      'puts a message that has had its turn last, whatever its position and times say',
      [
        { id: 'first', position: 9, sentAt: 9, triedAt: 9 },
        { id: 'second', position: 1, sentAt: 1, triedAt: 1, isInTurn: true },
      ],
    ],
    [
      'survives a clock that is set back',
      [
        { id: 'first', arrivedAt: 9e6, triedAt: 9e6 },
        { id: 'second', arrivedAt: 1, triedAt: 1 },
      ],
    ],
    [
      'survives a move from a queue to a stream',
      [
        { id: 'first', source: 'old', arrivedAt: 1, triedAt: 1 },
        { id: 'second', position: 1, sentAt: 5, triedAt: 6 },
      ],
    ],
  ])('%s', async (_, letters) => {
    expect(await orderOf(letters)).toEqual(['first', 'second']);
  });

  // These take 400 transactions each.
  if (driver !== 'sqlite') return;

  describe('with hundreds of later ones', () => {
    const later = Array.from({ length: 210 }, (_, n) => ({ id: `m${n}`, position: 5 + n, sentAt: 9, triedAt: 50 + n }));

    test('a message passes all of its own stream', async () => {
      expect((await orderOf([...later, { id: 'old', position: 1, sentAt: 1, triedAt: 2 }]))[0]).toBe('old');
    });

    test('messages pass only 200 of another topic, and keep their own order', async () => {
      const others = [1, 2].map(n => ({ id: `other${n}`, source: 'shop/b', position: n, sentAt: n, triedAt: 500 }));

      expect((await orderOf([...later, ...others])).slice(9, 13)).toEqual(['m9', 'other1', 'other2', 'm10']);
    });
  });
});

/** Dead-letters the messages at the times of their tries, stores them in the given order, and returns their ids by ordinal. */
async function orderOf(letters: readonly Letter[], { atOnce = false } = {}): Promise<string[]> {
  const consumer = `billing-${++count}`;
  const micros = (ms: number) => (epoch + ms) * 1000;
  const messageOf = ({ id }: Letter) => ({ id, name: 'order.changed', version: '1', content: '{}' });
  const execute = (text: string, values: unknown[]) => orm.em.fork().execute(text, values);
  let now = 0;
  const jobs = new Jobs({ orm, logger: new Log(), clock: { now: () => micros(now) } });
  const inbox = Reflect.get(jobs.unitOfWork, inboxAccess) as InboxAccess;
  const store = inbox.deadLettersOf(consumer, { addresses: [], legacyAddress: 'shop' });

  for (const letter of letters) {
    now = letter.triedAt;
    await jobs.unitOfWork.consume(messageOf(letter), consumer, () => Promise.reject(new PermanentError('a bug')));
  }
  now = 10_000;

  const keep = async (letter: Letter) => {
    const { id, source = 'shop/topic', partition, position, sentAt, triedAt, isRedelivery = false } = letter;
    if (letter.isLegacy) {
      const columns = 'message_id, consumer, source, ordering_key, ordered, ordinal, state, document';
      const row = `?, ?, '${source}', 'a', true, ?, 'stored', '{"content":"{}","key":"a"}'`;
      return execute(`insert into durable_inbox_content (${columns}) values (${row})`, [id, consumer, position]);
    }

    const times = {
      sentAt: sentAt === undefined ? undefined : micros(sentAt),
      arrivedAt: micros(letter.arrivedAt ?? triedAt),
    };
    const keyed = { message: messageOf(letter), key: 'a', isOrdered: letter.isOrdered ?? true };
    const delivery = { source, partition, position, isRedelivery, copy: { fields: {}, body: Buffer.alloc(0) } };
    const stored = { ...keyed, ...delivery, ...times };
    if (letter.isInTurn) return store.store(stored, 'failed');

    // A letter that a corrected `key` moves here has had no turn, so only its position and times can order it.
    await store.store({ ...stored, key: `old-${id}` }, 'failed');
    return store.revise(stored, true);
  };
  if (atOnce) await Promise.all(letters.map(keep));
  else for (const letter of letters) await keep(letter);

  const rows = await execute(
    'select message_id, ordinal from durable_inbox_content where consumer = ? order by ordinal',
    [consumer],
  );
  expect(new Set(rows.map(row => row.ordinal)).size).toBe(rows.length);
  return rows.map(row => row.message_id);
}

function shuffled<T>(items: readonly T[], random: Random): T[] {
  const left = [...items];
  return items.flatMap(() => left.splice(random.integer(0, left.length - 1), 1));
}

function idsOf(letters: readonly Letter[]): string[] {
  return letters.map(({ id }) => id);
}
