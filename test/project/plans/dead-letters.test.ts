import { describe, expect, test } from '@jest/globals';
import { sha256 } from '../../../src/core/basics/text.ts';
import { Jobs, PermanentError, type InboxFilter } from '../../../src/index.ts';
import { inboxAccess, type InboxAccess } from '../../../src/unit-of-work/broker-call.ts';
import { search } from '../../admin/support/dead-letters.ts';
import { Log } from '../../executor/support/log.ts';
import { dropOrm, type TestOrm } from '../../support/orm.ts';
import type { Database } from './database.ts';
import { databases } from './databases/index.ts';
import { addReceipts, insert } from './rows.ts';

const isLarge = process.env.TEST_SUITE === 'large';
const large = isLarge ? 100_000 : 5000;
const all = { limit: 'all' } as const;
const inAnyOrder = { ...all, outOfOrder: true };
const timeoutMs = 900_000;
const content = 'x'.repeat(500);

/** Each key has ten dead letters. */
const keysFrom = (first: number) => ({ keys: [`order:${first}`, `order:${first + 1}`] });

/** Each call returns how many messages it has found or changed. Those that change some use keys of their own. */
const lookups: Record<string, (jobs: Jobs, first: number) => Promise<number>> = {
  'list by key': async ({ inbox }) => 2 * (await inbox.list({ keys: ['order:1'] })).messages.length,
  'list by keys and more': async ({ inbox }) => {
    return (await inbox.list({ ...keysFrom(1), consumers: ['billing'], since: new Date(0) })).messages.length;
  },
  'list by ids': async ({ inbox }) => {
    return 10 * (await inbox.list({ ids: ['dead-1', 'dead-2'], consumers: ['billing'] })).messages.length;
  },
  'replay by keys': async ({ inbox }, first) => (await inbox.replayAll(keysFrom(first), inAnyOrder)).affected,
  'discard by keys': async ({ inbox }, first) => (await inbox.discard(keysFrom(first), all)).affected,
  'replay by id': async ({ inbox }, first) => {
    return 20 * (await inbox.replayAll({ ids: [`dead-${420 + first}`] }, inAnyOrder)).affected;
  },
  search: async jobs => 2 * (await search(jobs, 'order:1', { depth: 1 })).receipts.length,
};

describe.each(databases.filter(({ database }) => database.isMeasurable))('on $driver', ({ driver, database }) => {
  test(
    `a lookup by key reads no more beside ${large} dead letters than beside a tenth of them`,
    async () => {
      const before = await costsOfLookups(database, large / 10);
      const after = await costsOfLookups(database, large);

      if (isLarge) process.stdout.write(`${driver}: ${JSON.stringify({ before, after }, null, 1)}\n`);
      // Only the indexes get deeper.
      expect(Object.keys(after).filter(name => after[name]! > 1.6 * before[name]! + 100)).toEqual([]);
      // A scan of the smaller tables may be the best plan, and would hide one of the larger.
      expect(Math.max(...Object.values(after))).toBeLessThan(2500);
      expect(Math.min(...Object.values(before))).toBeGreaterThan(0);
    },
    timeoutMs,
  );

  test.each(['never', 'freshly'])(
    `analyzed %s: health() finds overdue replays without reading ${large} dead letters`,
    async when => {
      await withDeadLetters(database, large, 0, async (orm, jobs) => {
        await orm.em.execute(`update durable_inbox_content set state = 'queued', due_at = 1 where ordinal <= 10`);
        if (when === 'freshly') await database.analyze(orm);
        let cost = 0;
        await database.measure(orm, reading => {
          if (reading.statement.includes('due_at <')) cost += reading.rows ?? reading.cost;
        });

        expect((await jobs.admin.overview()).problems).toMatchObject([{ code: 'messages_stuck', count: 10 }]);
        expect(cost).toBeGreaterThan(0);
        expect(cost).toBeLessThan(200);
      });
    },
    timeoutMs,
  );

  test.each(['never', 'freshly'])(
    `analyzed %s: heldKeys() reads no more with ${2 * large} messages of one key`,
    async when => {
      await withDeadLetters(database, 2 * large, 0, async (orm, jobs) => {
        // The older half has given up the key, except for its last letter. The newer half waits.
        for (const statement of [
          `content set ordering_key = 'order:1', token = case when ordinal = ${large} then 'holds' end`,
          `content set state = 'queued', due_at = case when ordinal = ${2 * large} then 1 end where ordinal > ${large}`,
          `message set state = 'failed', failure_count = 0, last_error = null, finished_at = null where received_at > ${large}`,
        ]) {
          await orm.em.execute(`update durable_inbox_${statement}`);
        }
        if (when === 'freshly') await database.analyze(orm);
        const costly: string[] = [];
        await database.measure(orm, ({ statement, cost, rows = cost, plan }) => {
          if (rows > 4500) costly.push(`${rows} in ${plan} ${statement.slice(0, 400)}`);
        });

        expect((await jobs.inbox.heldKeys()).keys).toMatchObject([
          { holderId: `dead-${large}`, nextId: `dead-${large + 1}`, waiting: { count: 1000, isMore: true } },
        ]);
        expect(costly).toEqual([]);
      });
    },
    timeoutMs,
  );

  test.each(['never', 'freshly'])(
    'analyzed %s: no batch of a bulk call reads all that is left',
    async when => {
      // More than a bulk call looks up by key.
      const size = 6000;
      const everyKey = { keys: Array.from({ length: size / 10 }, (_, index) => `order:${index}`) };

      await withDeadLetters(database, size, 0, async (orm, jobs) => {
        if (when === 'freshly') await database.analyze(orm);
        let readings: Array<{ statement: string; cost: number }> = [];
        await database.measure(orm, ({ statement, cost, rows = cost, plan }) => {
          // A call counts its matches, and looks for replays among those of its keys, but not for each batch.
          const isPerCall = /count\(\*\)|source, state, due_at from.*ordering_key in/s.test(statement);
          if (!isPerCall) readings.push({ statement: `${plan} ${statement}`, cost: rows });
        });

        const filters: InboxFilter[] = [{}, everyKey, { consumers: ['billing'], names: ['order.placed'] }];
        const calls = filters.flatMap(filter =>
          (['replayAll', 'discard'] as const).map(method => ({ method, filter })),
        );
        for (const { method, filter } of calls) {
          readings = [];
          const options = { limit: 10, ...(method === 'replayAll' && { outOfOrder: true }) };
          expect(await jobs.inbox[method](filter, options)).toMatchObject({ affected: 10 });
          const costly = readings.filter(({ cost }) => cost > (driver === 'sqlite' ? 1500 : 4000));
          expect(costly.map(({ cost, statement }) => `${cost} in ${statement.slice(0, 500)}`)).toEqual([]);
        }
      });
    },
    timeoutMs,
  );

  test.each(['never', 'freshly'])(
    `analyzed %s: the search for accepted letters reads ${large} of them page by page, and then none`,
    async when => {
      await withDeadLetters(database, large, 0, async (orm, jobs) => {
        await orm.em.execute(`update durable_inbox_message set last_error = 'MessageNotAcceptedError: No handler'`);
        if (when === 'freshly') await database.analyze(orm);
        const costly: string[] = [];
        await database.measure(orm, ({ statement, cost, rows = cost, plan }) => {
          if (rows > 1500) costly.push(`${rows} in ${plan} ${statement.slice(0, 400)}`);
        });

        const inbox = Reflect.get(jobs.unitOfWork, inboxAccess) as InboxAccess;
        const store = inbox.deadLettersOf('billing', { addresses: ['billing'] });
        const { next } = await store.replayUnaccepted({ since: 0, after: null }, () => false, 5);
        const { found } = await store.replayUnaccepted({ since: 0, after: next }, () => true, 5);
        await store.replayUnaccepted({ since: 0, after: { ...next!, at: large / 2 } }, () => false, 5);
        const idle = await store.replayUnaccepted({ since: store.now(), after: null }, () => true, 5);

        // All of them gave up their key.
        expect([next?.id, found, idle.next, costly]).toEqual([`dead-${large - 199}`, [], null, []]);
      });
    },
    timeoutMs,
  );

  describe.each([
    ['600 keys', 'ordering_key'],
    ['one key', `'order:1'`],
  ])('with %s', (_, orderingKey) => {
    test.each(['never', 'before the request', 'freshly'])(
      'analyzed %s: no statement of a replay reads the backlog',
      async when => {
        await withDeadLetters(database, 6000, 0, async (orm, jobs) => {
          const update = (set: string) => orm.em.execute(`update durable_inbox_content set ${set}`);
          await update(`ordering_key = ${orderingKey}`);
          if (when === 'before the request') await database.analyze(orm);
          // The older half has failed again.
          await update(`state = 'queued', due_at = 0 where ordinal > 3000`);
          if (when === 'freshly') await database.analyze(orm);
          const costly: string[] = [];
          await database.measure(orm, ({ statement, cost, rows = cost, plan }) => {
            if (rows > 600) costly.push(`${rows} in ${plan} ${statement.slice(0, 400)}`);
          });

          const inbox = Reflect.get(jobs.unitOfWork, inboxAccess) as InboxAccess;
          const store = inbox.deadLettersOf('billing', { addresses: ['billing'], legacyAddress: 'old' });
          const { ids } = await store.scan(20);
          await store.scan(20);
          const claimed = await store.claim(ids);
          const keys = claimed.map(({ key }) => key!);
          expect(await store.nextOf(keys)).toEqual([]);
          await store.renew(ids);
          await store.requeue(ids, 0);
          await store.abandon(ids[0]!, { freesKey: false, isFirst: false });
          await store.delete(ids);
          const message = { id: 'new', name: 'order.placed', version: '1', content };
          await jobs.unitOfWork.consume(message, 'billing', () => Promise.reject(new PermanentError('a bug')));
          const place = { source: 'billing', partition: undefined, position: 7000, sentAt: 1, arrivedAt: 1 };
          const delivery = { ...place, isRedelivery: false, copy: { fields: {}, body: Buffer.alloc(0) } };
          const stored = await store.store({ message, key: 'order:1', isOrdered: true, ...delivery }, 'given_up');

          expect(stored).toEqual({ answer: 'stored' });
          expect(claimed.map(({ turn }) => turn)).toEqual(ids.map(() => 'next'));
          expect(await store.nextOf(keys)).toHaveLength(Math.max(ids.length, 1));
          expect(costly).toEqual([]);
        });
      },
      timeoutMs,
    );
  });
});

async function costsOfLookups(database: Database, size: number): Promise<Record<string, number>> {
  const costs: Record<string, number> = {};

  await withDeadLetters(database, size, isLarge ? 10 * size : size, async (orm, jobs) => {
    let cost = 0;
    // The search also scans the most recent receipts, which `messages.test.ts` bounds.
    await database.measure(orm, reading => {
      if (!/ as (part|part_end|receipt)\b/.test(reading.statement)) cost += reading.cost;
    });
    for (const [first, statistics] of [
      [2, 'never analyzed'],
      [4, 'analyzed'],
    ] as const) {
      // prettier-ignore
      if (statistics === 'analyzed') await database.analyze(orm);
      for (const [name, lookup] of Object.entries(lookups)) {
        cost = 0;
        expect([name, await lookup(jobs, first + 10)]).toEqual([name, 20]);
        costs[`${name}, ${statistics}`] = cost;
      }
    }
  });

  return costs;
}

async function withDeadLetters(
  database: Database,
  count: number,
  receipts: number,
  work: (orm: TestOrm, jobs: Jobs) => Promise<void>,
): Promise<void> {
  const orm = await database.create();
  const key = { message_id: `'dead-' || i`, consumer: `'billing'` };
  const orderingKey = `'order:' || (i % ${count / 10})`;

  try {
    if (receipts > 0) await addReceipts(orm, receipts);
    await insert(orm, 'durable_inbox_message', count, {
      ...{
        ...key,
        name: `'order.placed'`,
        version: `'1'`,
        content_hash: `'${sha256(content)}'`,
        state: `'dead_lettered'`,
      },
      ...{ failure_count: 1, last_error: `'refused'`, received_at: 'i', finished_at: 'i' },
    });
    await insert(orm, 'durable_inbox_content', count, {
      ...{ ...key, source: `'billing'`, ordered: 'true', ordering_key: orderingKey, ordinal: 'i', state: `'stored'` },
      document: `'{"content":"${content}","key":"' || ${orderingKey} || '"}'`,
    });
    await work(orm, new Jobs({ orm, logger: new Log(), notifications: false }) as unknown as Jobs);
  } finally {
    await dropOrm(orm);
  }
}
