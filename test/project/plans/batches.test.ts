import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { Jobs } from '../../../src/jobs.ts';
import { succeeded } from '../../adapter/store/given.ts';
import { Log } from '../../executor/support/log.ts';
import { addAwaitedBatches, BatchQueue, numbered } from '../../features/steps/batch-queue.ts';
import { aClaim, ManualClock } from '../../support/builders.ts';
import { dropOrm, isMysql, type TestOrm } from '../../support/orm.ts';
import type { Reading } from './database.ts';
import { databases } from './databases/index.ts';
import { addHistory, analyzeDeletedRows } from './rows.ts';

const timeoutMs = 300_000;
const others = 6000;
const large = numbered(6000, 'large');
const small = numbered(10, 'small');

describe.each(databases.filter(({ database }) => database.isMeasurable))('on $driver', ({ driver, database }) => {
  /** What a statement about a few jobs may cost. A scan of any table or index takes more. */
  const few = driver === 'sqlite' ? 250 : 1500;
  // InnoDB's statistics don't count deleted rows.
  const stale = isMysql(driver) ? [] : ['analyzed with only deleted rows'];

  describe.each(['never analyzed', ...stale, 'freshly analyzed'])('%s', statistics => {
    let orm: TestOrm;
    let queue: BatchQueue;
    let readings: Reading[] = [];

    const measure = async (work: () => Promise<unknown>) => {
      readings = [];
      await work();
      expect(readings).not.toEqual([]);
      return readings.splice(0);
    };
    const above = (limit: number, measured: readonly Reading[]) => {
      return measured
        .filter(({ cost, rejectedPairs = 0 }) => cost + rejectedPairs > limit)
        .map(({ cost, statement, plan }) => `${cost} in ${statement.replace(/\s+/g, ' ').slice(0, 200)} [${plan}]`);
    };

    beforeAll(async () => {
      const clock = new ManualClock();
      orm = await database.create();
      if (statistics === 'analyzed with only deleted rows') await analyzeDeletedRows(orm);
      await addHistory(orm, others);
      await addAwaitedBatches(orm, others, 1);
      queue = await BatchQueue.on({ clock, jobs: new Jobs({ orm, clock, logger: new Log(), notifications: false }) });
      await queue.submit(large, { queue: 'large' });
      await queue.suspend(await queue.ownerOf(large, 'large'));
      await queue.waitingFor(small, 'small');
      if (statistics === 'freshly analyzed') await database.analyze(orm);
      await database.measure(orm, reading => readings.push(reading));
    }, timeoutMs);
    afterAll(() => dropOrm(orm));

    test('counting, listing and cancelling a small batch reads only its members', async () => {
      const scope = queue.jobs.scope('');
      const filter = { batchOf: 'small' };

      const measured = await measure(async () => {
        expect(await queue.hasPendingMember('small')).toBe(true);
        expect(await queue.counts('small')).toMatchObject({ pending: 10 });
        expect((await scope.list(filter)).jobs).toHaveLength(10);
        expect(await scope.counts({ ...filter, states: ['queued'] })).toMatchObject({ total: 10 });
        expect(await queue.jobs.admin.count({ ...filter, scope: '' })).toMatchObject({ count: 10 });
        expect(await scope.cancelAll(filter, { limit: 'all' })).toMatchObject({ affected: 10 });
      });

      expect(above(few, measured)).toEqual([]);
      expect(await queue.isDue('small')).toBe(true);
    });

    test('a page of a large batch reads no more jobs than it shows', async () => {
      const measured = await measure(async () => {
        expect((await queue.jobs.scope('').list({ batchOf: 'large' }, { limit: 5, examine: 50 })).jobs).toHaveLength(5);
      });

      // Any list of a scope first counts its jobs, up to a limit.
      expect(
        above(
          few,
          measured.filter(({ statement }) => !statement.includes('set_0')),
        ),
      ).toEqual([]);
    });

    test('the end of a member reads neither the other members nor, after one probe, those that have ended', async () => {
      await queue.submit(['child'], { after: [queue.key(large[1]!)] });
      await queue.end(large[0]!);
      const ofSucceeded = `update durable_job set state = 'succeeded', finished_at = 1 where id like 'large00%' and id >= ?`;
      await orm.em.fork().execute(ofSucceeded, [large[2000]]);
      await queue.end(large[2]!);

      const measured = await measure(async () => {
        await queue.end(large[1]!);
        await queue.end(large[1999]!);
      });

      expect(above(few, measured)).toEqual([]);
    });

    test('the sweep reads a page of batches in each statement', async () => {
      const measured = await measure(() => queue.store.resolve({ limit: 1000 }));

      expect(above(few * 10, measured)).toEqual([]);
    });

    test('the members that end together share at most three statements', async () => {
      const claim = aClaim({ executorId: queue.executorId, queues: ['large'], limit: 500 });
      const { attempts } = await queue.store.claim(claim);

      const measured = await measure(() => queue.store.settle(attempts.map(attempt => succeeded(attempt))));

      expect(attempts).toHaveLength(500);
      const ofBatch = measured.filter(({ statement }) => /batch_id|recursive/.test(statement));
      expect(ofBatch.length).toBeLessThanOrEqual(3);
      expect(ofBatch.filter(({ statement }) => statement.includes('recursive'))).toEqual([]);
    });

    test('retention looks up the owner of each member', async () => {
      const finishedBefore = { succeeded: null, failed: null, cancelled: Number.MAX_SAFE_INTEGER, interrupted: null };
      await queue.waitingFor(['spared'], 'active');
      await queue.jobs.cancel('spared');

      const measured = await measure(async () => {
        expect(await queue.store.prune({ finishedBefore, executorsBefore: 0, limit: 10 })).toMatchObject({ jobs: 0 });
      });

      expect(above(few, measured)).toEqual([]);
    });

    test('retention reads the spared members only for the first batch of a backlog', async () => {
      const finishedBefore = { succeeded: 4, failed: null, cancelled: null, interrupted: null };
      const prune = async () => {
        expect(await queue.store.prune({ finishedBefore, executorsBefore: 0, limit: 5 })).toMatchObject({ jobs: 5 });
      };
      await queue.submit(numbered(15, 'expired'));
      await orm.em
        .fork()
        .execute(`update durable_job set state = 'succeeded', finished_at = 3 where id like 'expired%'`);

      expect(above(few, await measure(prune))).not.toEqual([]);
      expect(above(few, await measure(prune))).toEqual([]);
    });

    test('retention stops reading at its limit, and is not JIT-compiled', async () => {
      const finishedBefore = { succeeded: null, failed: Number.MAX_SAFE_INTEGER, cancelled: null, interrupted: null };
      const prune = (limit: number) => {
        return measure(async () => {
          expect(await queue.store.prune({ finishedBefore, executorsBefore: 0, limit })).toMatchObject({ jobs: limit });
        });
      };

      expect(above(few * 10, await prune(50))).toEqual([]);
      expect((await prune(1000)).filter(({ isCompiled }) => isCompiled)).toEqual([]);
    });
  });
});
