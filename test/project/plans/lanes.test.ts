import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import type { QueueClaimRequest } from '../../../src/core/contracts/store.ts';
import { Jobs } from '../../../src/jobs.ts';
import { Log } from '../../executor/support/log.ts';
import { aClaim, anExecutor, ManualClock } from '../../support/builders.ts';
import { dropOrm, isMysql, type TestOrm } from '../../support/orm.ts';
import type { Reading } from './database.ts';
import { databases } from './databases/index.ts';
import { addJobs } from './rows.ts';

describe.each(databases.filter(({ database }) => database.isMeasurable))('on $driver', ({ driver, database }) => {
  // MySQL's counters include the rows of temporary tables.
  const factor = isMysql(driver) ? 2 : 1;
  let orm: TestOrm;
  let readings: Reading[];
  beforeEach(async () => {
    orm = await database.create();
    readings = [];
    await database.measure(orm, reading => void readings.push(reading));
  });
  afterEach(() => dropOrm(orm));

  test.each([
    ['names that sort earlier', { name: `'a-' || i` }, {}],
    ['names that sort later', { name: `'z-' || i` }, {}],
    ['queues', { queue: `'tenant-' || i` }, { queues: ['default'] }],
    ['versions and priorities', { version: `'2'`, priority: 'i' }, {}],
  ])('a poll passes over 5,000 lanes with other %s', async (_, columns, request) => {
    await addJobs(orm, 'foreign', 5000, columns);
    await addJobs(orm, 'due', 1, {});

    const { ids, poll } = await claim(request);

    expect(ids).toEqual(['due-1']);
    expect(poll).toBeLessThan(60);
  });

  test('a poll does not read the priorities far below those that the next claims take', async () => {
    await addJobs(orm, 'due', 5000, { priority: '-i' });

    const { ids, poll } = await claim({ limit: 2 });

    expect(ids).toEqual(['due-1', 'due-2']);
    expect(poll).toBeLessThan(400 * factor);
  });

  test.each(['never', 'before the backlog', 'freshly'])(
    'analyzed %s: a claim of 10 jobs from 200 lanes costs a few times as much as from one',
    async when => {
      await addJobs(orm, 'cancelled', 2000, { state: `'cancelled'`, finished_at: 1 });
      if (when === 'before the backlog') await database.analyze(orm);
      await addJobs(orm, 'alone', 4000, { queue: `'alone'` });
      await addJobs(orm, 'spread', 4000, { name: `'work-' || (i % 200)` });
      if (when === 'freshly') await database.analyze(orm);

      const alone = await claim({ limit: 10 });
      const spread = await claim({ limit: 10, definitions: definitions(200) });

      expect(spread.ids).toHaveLength(10);
      // MySQL merges the first 20 index entries of each of the 10 lanes that are due first.
      expect(spread.claim).toBeLessThan(5 * alone.claim + (isMysql(driver) ? 10 * 20 * factor : 0));
      expect(spread.poll).toBeLessThan(10 * 200 * factor);
    },
  );

  test('a claim from 20 queues costs about as much as one from each', async () => {
    await addJobs(orm, 'due', 4000, { queue: `'queue-' || (i % 20)` });
    await database.analyze(orm);

    const one = await claim({ ...slotsIn(1), limit: 2 });
    const all = await claim({ ...slotsIn(20), limit: 40 });

    expect(all.ids).toHaveLength(40);
    expect(all.claim).toBeLessThan(20 * 1.5 * one.claim);
    expect(readings.filter(({ isCompiled }) => isCompiled)).toEqual([]);
  });

  test('a claim that shares a poll reads few lanes, although other executors have taken the first jobs of all', async () => {
    await addJobs(orm, 'due', 2000, { name: `'work-' || (i % 100)`, next_run_at: 'i' });
    await database.analyze(orm);
    const request = { limit: 2, definitions: definitions(100) };
    const executor = await newExecutor();
    await executor.claim(request);
    await claim({ ...request, limit: 200 });

    const behind = await executor.claim(request);
    const next = await executor.claim(request);

    expect([behind.poll, next.poll, next.ids.length]).toEqual([0, 0, 2]);
    expect(next.claim).toBeLessThan(2 * behind.claim);
  });

  test("a poll of listed queues doesn't read their backlog", async () => {
    await addJobs(orm, 'due', 5000, {});

    expect((await claim({ queues: ['default', 'idle'] })).poll).toBeLessThan(60);
  });

  if (driver === 'postgresql') {
    test('a poll reads the lanes that exist, not every definition in every queue', async () => {
      await addJobs(orm, 'due', 200, { name: `'work-' || (i % 200)`, queue: `'queue-' || (i % 20)` });

      const { poll } = await claim({ definitions: definitions(200) });

      expect(poll).toBeLessThan(10 * 200);
    });

    test("a busy executor's poll doesn't look for lower priorities in each of 200 definitions", async () => {
      await addJobs(orm, 'due', 4000, { name: `'work-' || (i % 200)` });
      const request = { limit: 10, definitions: definitions(200) };
      const executor = await newExecutor();

      const first = await executor.claim(request);
      executor.clock.advance(50);
      const busy = await executor.claim(request);

      expect(busy.poll).toBeGreaterThan(0);
      expect(busy.poll).toBeLessThan(0.9 * first.poll);
    });

    test.each([
      ['lanes', {}],
      ['queues', slotsIn(2)],
    ])('a prepared claim of several %s is not planned anew each time', async (_, request) => {
      await addJobs(orm, 'due', 4000, { name: `'work-' || (i % 2)`, queue: `'queue-' || (i % 2)`, next_run_at: 'i' });
      await database.analyze(orm);
      const { store } = new Jobs({ orm, clock: new ManualClock(), logger: new Log(), notifications: false });
      await store.register(anExecutor({ id: 'executor-1', leaseUntil: Number.MAX_SAFE_INTEGER }));

      for (let claims = 0; claims < 10; claims++) {
        await store.claim(aClaim({ definitions: definitions(2), limit: 10, ...request }));
      }

      const customPlans = `select max(custom_plans) as custom from pg_prepared_statements`;
      const plans = await orm.em.fork().execute(customPlans, [], 'all');
      expect(Number(plans[0]!.custom)).toBeLessThanOrEqual(5);
      expect(readings.filter(({ isCompiled }) => isCompiled)).toEqual([]);
    });

    test.each([
      ['one lane', 1],
      ['several lanes', 2],
    ])('under an old snapshot, a claim of %s reads no dead index entries', async (_, count) => {
      const name = `'work-' || (i % ${count})`;
      await addJobs(orm, 'old', 10_000, { name, next_run_at: 'i' });
      const report = orm.em.fork();
      await report.begin();
      await report.execute('set transaction isolation level repeatable read; select 1');

      try {
        await orm.em.fork().execute(`update durable_job set state = 'cancelled', finished_at = 1`);
        await addJobs(orm, 'due', 4, { name, next_run_at: '20000 + i' });
        const request = { definitions: definitions(count), limit: 2 };
        const lanes = request.definitions.map(of => ({
          ...of,
          queue: 'default',
          priority: 0,
          count: 1,
          since: 20_000,
        }));

        const notified = await claim({ ...request, lanes });
        const polled = await claim(request);

        expect([...notified.ids, ...polled.ids]).toEqual(['due-1', 'due-2', 'due-3', 'due-4']);
        expect(polled.poll).toBeGreaterThan(200);
        expect(notified.claim).toBeLessThan(100);
        expect(polled.claim).toBeLessThan(100);
      } finally {
        await report.rollback();
      }
    });
  }

  async function claim(request: Partial<QueueClaimRequest>) {
    return (await newExecutor()).claim(request);
  }

  /** An executor with a new store, whose clock stands still. */
  async function newExecutor() {
    const clock = new ManualClock();
    const { store } = new Jobs({ orm, clock, logger: new Log(), notifications: false });
    const executor = anExecutor({ leaseUntil: Number.MAX_SAFE_INTEGER });
    await store.register(executor);

    return {
      clock,
      claim: (request: Partial<QueueClaimRequest>) => measured(store, { executorId: executor.id, ...request }),
    };
  }

  /** One claim, and the cost of its poll query and of its other statements. */
  async function measured(store: Jobs['store'], request: Partial<QueueClaimRequest>) {
    readings.length = 0;

    const { attempts } = await store.claim(aClaim(request));

    const costOf = (pattern: RegExp) =>
      readings.filter(({ statement }) => pattern.test(statement)).reduce((sum, { cost }) => sum + cost, 0);
    return {
      ids: attempts.map(({ id }) => id),
      poll: costOf(/with recursive/),
      claim: costOf(isMysql(driver) ? /^(?![^]*with recursive)/ : /set state = 'running'/),
    };
  }
});

/** Two slots in each of `count` queues. */
function slotsIn(count: number) {
  const queues = Array.from({ length: count }, (_, index) => `queue-${index}`);
  return { queues, slotsByQueue: new Map(queues.map(queue => [queue, 2])) };
}

function definitions(count: number) {
  return Array.from({ length: count }, (_, index) => ({ name: `work-${index}`, version: '1' }));
}
