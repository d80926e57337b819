import { afterEach, describe, expect, test } from '@jest/globals';
import { sha256 } from '../../../src/core/basics/text.ts';
import { Jobs } from '../../../src/index.ts';
import { BrokerInbox } from '../../../src/unit-of-work/broker-inbox.ts';
import { Log } from '../../executor/support/log.ts';
import { ManualClock } from '../../support/builders.ts';
import { dropOrm, type TestOrm } from '../../support/orm.ts';
import type { Database, Reading } from './database.ts';
import { databases } from './databases/index.ts';
import { insert } from './rows.ts';

const size = process.env.TEST_SUITE === 'large' ? 100_000 : 4000;
/** PostgreSQL plans this many executions of a prepared statement before it considers the generic plan. */
const trialPlans = 5;
const maxCost = 120;
const timeoutMs = 900_000;
const busyKey = 'order:1';
/** The renewals of a lease make a server analyze the table while that is its only row. */
const statistics = ['never', 'with only a lease', 'freshly'];

/** SQL for the columns in which the states differ. `i` is a message's place in its key. */
interface Backlog {
  readonly receipt: Record<string, string>;
  readonly content: Record<string, string>;
}

const ifFirst = (first: string, others: string) => `case when i = 1 then ${first} else ${others} end`;
const waiting: Backlog = {
  receipt: { state: ifFirst(`'dead_lettered'`, `'failed'`), finished_at: ifFirst('1', 'null') },
  content: {
    state: ifFirst(`'stored'`, `'queued'`),
    token: ifFirst(`'holds'`, `'waits'`),
    due_at: `case when i = ${size} then 1 end`,
  },
};
const givenUp: Backlog = { receipt: { state: `'dead_lettered'`, finished_at: 'i' }, content: { state: `'stored'` } };

let orm: TestOrm;
afterEach(() => dropOrm(orm));

describe.each(databases.filter(({ database }) => database.isMeasurable))('on $driver', ({ driver, database }) => {
  // SQLite scans a table whose statistics have one row, but gets none unless the application asks for them.
  describe.each(driver === 'sqlite' ? ['never', 'freshly'] : statistics)('analyzed %s, no statement reads', when => {
    test(
      `the ${size} messages that wait for a key`,
      async () => {
        const { store, costly, deliver, blockerOf } = await consumerBeside(database, waiting, when);

        expect(await deliver('other', 'order:2')).toBe('processed');
        expect(await deliver('live', busyKey)).toBe('busy');
        expect(await store.store(letterOf('live'), 'waiting')).toEqual({ answer: 'stored' });
        expect(await blockerOf('m-2')).toBe('dead_letter');
        expect(await store.scan(20)).toEqual({ ids: [], hasMore: false });
        expect(await Array.fromAsync(store.oldest(5, undefined))).toHaveLength(5);

        await store.delete(['m-1']);
        expect([await blockerOf('m-2'), await blockerOf('m-3')]).toEqual([undefined, 'replay']);
        expect(await deliver('later', busyKey)).toBe('busy');
        expect(await store.claim((await store.scan(20)).ids)).toMatchObject([{ id: 'm-2', turn: 'next' }]);
        await store.delete(['m-2']);
        expect(await store.nextOf([busyKey, 'order:2'])).toEqual(['m-3']);

        const lease = store.lease('receiver');
        expect([await lease.take(1000), await lease.endIn(1000), await lease.isTaken()]).toEqual([true, true, true]);
        expect(costly()).toEqual([]);

        const keys = Array.from({ length: 100 }, (_, index) => `order:${index}`);
        const members = keys.map((_, index) => ({ message: messageOf(`m-${index + 4}`), key: busyKey }));
        expect((await store.blockersOf(members)).size).toBe(100);
        expect(await store.nextOf(keys)).toEqual(['m-3']);
        expect(costly(100)).toEqual([]);
      },
      timeoutMs,
    );

    test(
      `the ${size} dead letters that have given up a key`,
      async () => {
        const { store, costly, deliver, blockerOf } = await consumerBeside(database, givenUp, when);

        expect(await deliver('live', busyKey)).toBe('processed');
        expect([await blockerOf('new'), await blockerOf('m-1')]).toEqual([undefined, undefined]);

        await orm.em.execute(`update durable_inbox_content set state = 'queued', due_at = 1 where message_id = 'm-2'`);
        expect(await deliver('later', busyKey)).toBe('busy');
        expect(await store.store(letterOf('later'), 'waiting')).toEqual({ answer: 'stored' });
        expect(await store.claim((await store.scan(20)).ids)).toMatchObject([{ id: 'm-2', turn: 'next' }]);
        await store.abandon('m-2', { freesKey: true, isFirst: false });
        expect(await store.nextOf([busyKey])).toEqual(['later']);
        expect(costly()).toEqual([]);
      },
      timeoutMs,
    );
  });

  if (driver !== 'postgresql') return;

  test.each(statistics)(
    'analyzed %s: the prepared insert of a receipt reads no backlog that has grown since, and is not planned anew',
    async when => {
      const { costly, deliver } = await consumerBeside(database, waiting, when, { isPrepared: true });

      expect([await deliver('other', 'order:2'), await deliver('live', busyKey)]).toEqual(['processed', 'busy']);
      expect(costly()).toEqual([]);
      // The calls are sequential, so the pool gives all of them one connection.
      const plans = await orm.em.execute(`
        select custom_plans::int as custom, generic_plans::int as generic from pg_prepared_statements
        where statement like '%json_to_recordset%durable_inbox_content%'
      `);
      expect(plans).toEqual([{ custom: trialPlans, generic: 3 }]);
    },
    timeoutMs,
  );
});

/** `costly()` returns the statements that have read too much. With `isPrepared`, messages are handled before the backlog exists. */
async function consumerBeside(database: Database, backlog: Backlog, when: string, { isPrepared = false } = {}) {
  orm = await database.create();
  const clock = new ManualClock();
  const jobs = new Jobs({ orm, clock, logger: new Log(), notifications: false });
  const inbox = new BrokerInbox(jobs, { consumer: 'billing', stopping: new AbortController().signal, concurrency: 1 });
  const store = inbox.access.deadLettersOf('billing', { addresses: ['billing'] });
  const blockerOf = async (id: string, key = busyKey) => {
    return (await store.blockersOf([{ message: messageOf(id), key }])).get(id);
  };
  const deliver = async (id: string, key: string) => {
    const turn = { keyOf: () => key, blockers: () => store.blockersOf([{ message: messageOf(id), key }]) };
    return (await inbox.attempt(messageOf(id), async () => {}, undefined, turn)).outcome;
  };

  await store.lease('earlier').take(1000);
  if (when === 'with only a lease') await database.analyze(orm);
  for (let round = 0; isPrepared && round <= trialPlans; round++) await deliver(`early-${round}`, busyKey);
  await addBacklog(backlog);
  // A plan for one row scans the table, until the connection's cached plans expire.
  if (when === 'with only a lease') clock.advance(100);
  // It then gets custom plans until their average cost has caught up with the table.
  if (when === 'with only a lease' && isPrepared) await orm.em.execute('set plan_cache_mode = force_generic_plan');
  if (when === 'freshly') await database.analyze(orm);

  const readings: Reading[] = [];
  await database.measure(orm, reading => void readings.push(reading));
  // The cost includes pages, because PostgreSQL counts no rows for the entries that it skips within an index.
  const costly = (messages = 1) =>
    readings
      .filter(({ statement }) => statement.includes('durable_inbox_') && !statement.includes('pg_namespace'))
      .filter(({ cost, isCompiled }) => isCompiled || cost > messages * maxCost)
      .map(({ cost, plan, statement }) => `${cost} in ${plan} ${statement.slice(0, 400)}`);

  return { store, costly, deliver, blockerOf };
}

async function addBacklog({ receipt, content }: Backlog): Promise<void> {
  const key = { message_id: `'m-' || i`, consumer: `'billing'` };

  await insert(orm, 'durable_inbox_message', size, {
    ...{ ...key, name: `'order.placed'`, version: `'1'`, content_hash: `'${sha256('{}')}'` },
    ...{ failure_count: 0, received_at: 'i', ...receipt },
  });
  await insert(orm, 'durable_inbox_content', size, {
    ...{ ...key, source: `'billing'`, ordered: 'true', ordering_key: `'${busyKey}'`, ordinal: 'i', ...content },
    document: `'{"content":"{}","key":"${busyKey}"}'`,
  });
}

function messageOf(id: string) {
  return { id, name: 'order.placed', version: '1', content: '{}' };
}

function letterOf(id: string) {
  return {
    ...{ message: messageOf(id), key: busyKey, isOrdered: true, copy: { fields: {}, body: Buffer.alloc(0) } },
    ...{ source: 'billing', position: size + 1, sentAt: 1, arrivedAt: 1, isRedelivery: false },
  };
}
