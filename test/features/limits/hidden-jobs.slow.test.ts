import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { jobEntities, Jobs } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { Log } from '../../executor/support/log.ts';
import { addAttempts, addJobs } from '../../project/plans/rows.ts';
import { ManualClock } from '../../support/builders.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../../support/orm.ts';
import { idsOf, keyed, KeyedQueue } from './keyed-queue.ts';

const hourly = keyed({ rate: { max: 1, per: '1h' } }, 'mail.send');
const timeoutMs = 120_000;

forEachDriver(driver => {
  const queue = new KeyedQueue();
  let orm: TestOrm;
  beforeEach(async () => {
    orm = await createOrm(driver, jobEntities);
    queue.clock = new ManualClock();
    queue.jobs = new Jobs({ orm, clock: queue.clock, logger: new Log(), notifications: false }) as Jobs;
  });
  afterEach(() => dropOrm(orm));

  /** Due jobs whose keys have used up their rates. */
  async function addBlocked(prefix: string, count: number, key: string, dueAt: string): Promise<void> {
    await addJobs(orm, prefix, count, { limit_key: key, next_run_at: dueAt, created_at: 'i' });
    await addJobs(orm, `${prefix}-done`, count, { state: `'succeeded'`, finished_at: queue.at(0) });
    await addAttempts(orm, `${prefix}-done`, count, { limit_key: key, started_at: queue.at(0) });
  }

  async function addNeedle(id: string, key: string, dueAt: string, count = 1): Promise<void> {
    await addJobs(orm, id, count, { limit_key: key, next_run_at: dueAt, created_at: 'i' });
  }

  /** More due jobs of one blocked key than a sweep reads. Their due times are 2, 4 … 42,000. */
  async function addLongBacklog(): Promise<void> {
    await addBlocked('first', 1, `'big'`, '1');
    await addJobs(orm, 'big', 21_000, { limit_key: `'big'`, next_run_at: '2 * i' });
  }

  const runners = {
    'runUntilIdle()': (handlers: Handlers) => queue.jobs.executor({ handlers }).runUntilIdle(),
    'runUntilIdle() with a queue map': (handlers: Handlers) =>
      queue.jobs.executor({ handlers, queues: { default: 2, other: 1 } }).runUntilIdle(),
    'drain()': (handlers: Handlers) => testJobs(queue.jobs).drain({ handlers }),
  };

  test.each(Object.entries(runners))(
    '%s runs the jobs that may start among thousands of blocked keys',
    async (_, run) => {
      const ran: string[] = [];
      await addBlocked('blocked', 2500, `'k' || (10000 + i)`, '2 * i');
      await addNeedle('needle', `'k' || (11000 + 700 * i) || 'x'`, '3001 + 2 * i', 2);

      await run([queue.jobs.handler(hourly, ({ id }) => void ran.push(id))]);

      expect(ran.sort()).toEqual(['needle-1', 'needle-2']);
    },
    timeoutMs,
  );

  test(
    'runUntilIdle() runs a job without a key in the middle of a long backlog',
    async () => {
      await addLongBacklog();
      await addNeedle('needle', 'null', '41001');

      const executor = queue.jobs.executor({ handlers: [queue.jobs.handler(hourly, () => {})] });

      expect(await executor.runUntilIdle()).toMatchObject({ succeeded: 1 });
    },
    timeoutMs,
  );

  test(
    'sweeps check all keys with due jobs, a thousand per second, however many keys have only scheduled jobs',
    async () => {
      await addJobs(orm, 'later', 4000, { limit_key: `'a' || i`, next_run_at: queue.at(3_600_000) });
      await addBlocked('blocked', 1500, `'k' || i`, '2 * i');
      await addNeedle('needle', `'z'`, '2401');
      const worker = await queue.worker(hourly);

      const first = await worker.claim({ limit: 10 });
      queue.clock.advance(1000);
      const second = await worker.claim({ limit: 10 });

      expect([idsOf(first), idsOf(second)]).toEqual([[], ['needle-1']]);
    },
    timeoutMs,
  );

  test(
    'jobs without a key that a sweep has found are not forgotten while earlier ones wait for a slot',
    async () => {
      await addLongBacklog();
      await addNeedle('early', 'null', '1001 + 2 * i', 4);
      await addNeedle('late', 'null', '41001 + 2 * i', 2);
      const worker = await queue.worker(hourly);

      const ran = await worker.runInOrder(1);
      for (let claims = 0; claims < 5; claims++) {
        queue.clock.advance(600);
        ran.push(...(await worker.runInOrder(1)));
      }

      expect(ran).toEqual(['early-1', 'early-2', 'early-3', 'early-4', 'late-1', 'late-2']);
    },
    timeoutMs,
  );

  test('jobs without a key between blocked ones all run in a queue with a concurrency limit', async () => {
    await addBlocked('blocked', 200, `'big'`, '2 * i');
    await addNeedle('old', 'null', '201 + 2 * i', 4);
    await queue.jobs.queues.limit('default', 1);
    const worker = await queue.worker(hourly);

    for (const id of ['old-1', 'old-2', 'old-3', 'old-4']) {
      expect(await worker.claimAll({ limit: 10 })).toEqual([id]);
      await queue.end(id);
    }
  });
});

type Handlers = Parameters<Jobs['executor']>[0]['handlers'];
