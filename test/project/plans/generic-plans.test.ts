import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { Jobs } from '../../../src/jobs.ts';
import { ended, succeeded } from '../../adapter/store/given.ts';
import { Log } from '../../executor/support/log.ts';
import { adapterOf } from '../../support/adapter.ts';
import { aClaim, anExecutor, aSubmission, ManualClock, sendMail } from '../../support/builders.ts';
import { dropOrm, type TestOrm } from '../../support/orm.ts';
import type { Reading } from './database.ts';
import { databases } from './databases/index.ts';
import { addAttempts, addJobs, addMessages, analyzeDeletedRows } from './rows.ts';

/** PostgreSQL plans this many executions of a prepared statement before it considers the generic plan. */
const trialPlans = 5;
const history = 5000;

for (const { database } of databases.filter(({ driver }) => driver === 'postgresql')) {
  describe('prepared statements on postgresql', () => {
    let orm: TestOrm;
    let jobs: Jobs;
    let clock: ManualClock;
    beforeEach(async () => {
      orm = await database.create();
      clock = new ManualClock();
      jobs = new Jobs({ orm, clock, logger: new Log(), notifications: false });
    });
    afterEach(() => dropOrm(orm));

    test.each([1, 2, 50])('batches of %i jobs are not planned anew each time', async size => {
      await addFinishedJobs();
      await database.analyze(orm);

      await warmUp([size]);

      expect(await replanned()).toEqual([]);
    });

    test.each([1, 2, 50])('the outcomes of %i outbox messages are not planned anew each time', async limit => {
      await addMessages(orm, 'pending', history, {});
      await database.analyze(orm);
      const outbox = adapterOf(orm.em, clock).makeOutbox();

      for (let round = 0; round <= trialPlans; round++) {
        const { token, messages } = await outbox.claim({ isOrdered: false, limit, leaseMs: 1000 });
        const outcomes = messages.map(({ id }) => ({ id, state: 'sent' as const, receipt: null }));
        expect((await outbox.settle(token, outcomes)).size).toBe(limit);
      }

      expect(await replanned()).toEqual([]);
    });

    test.each<[string, () => Promise<unknown>]>([
      ['never analyzed', async () => {}],
      ['analyzed', () => database.analyze(orm)],
      ['analyzed with only deleted rows', () => analyzeDeletedRows(orm)],
    ])('after an empty table (%s) has grown, generic plans read only their batch', async (_, prepare) => {
      await prepare();
      await warmUp([1, 2]);
      await addFinishedJobs();
      // The connection's cached plans expire.
      clock.advance(100);
      await runJobs(2);
      expect((await replanned()).filter(statement => /^\s*insert/.test(statement))).toEqual([]);

      // Joins get custom plans until the average cost of those has caught up with the table.
      await orm.em.execute('set plan_cache_mode = force_generic_plan');
      const readings: Reading[] = [];
      await database.measure(orm, reading => void readings.push(reading));

      for (const size of [1, 2, 10, 200]) {
        await runJobs(size);

        const costly = readings
          .splice(0)
          .filter(each => each.isCompiled || each.rows! + each.rejectedPairs! > 10 * size);
        expect(costly).toEqual([]);
      }
    });

    async function addFinishedJobs(): Promise<void> {
      await addJobs(orm, 'old', history, { state: `'succeeded'`, finished_at: 1 });
      await addAttempts(orm, 'old', history, {});
    }

    async function warmUp(sizes: readonly number[]): Promise<void> {
      await jobs.store.register(anExecutor({ id: 'executor-1', leaseUntil: Number.MAX_SAFE_INTEGER }));
      for (let round = 0; round <= trialPlans; round++) {
        for (const size of sizes) await runJobs(size);
      }
    }

    /** Enqueues three batches, and settles one by row id, one by key and one through the general path. */
    async function runJobs(size: number): Promise<void> {
      const { store } = jobs;
      const batchOf = <T>(create: () => T) => Array.from({ length: size }, create);
      const claim = async () => {
        const { attempts } = await store.claim(aClaim({ limit: size }));
        expect(attempts).toHaveLength(size);
        return attempts;
      };
      const plain = batchOf(() => aSubmission());
      const unique = batchOf(() => aSubmission({ uniqueKey: randomUUID() }));

      await orm.em.fork().transactional(em => Promise.all([jobs.stage(em, plain), jobs.stage(em, unique)]));
      await jobs.submit(batchOf(() => sendMail.create({})));
      await store.settle((await claim()).map(attempt => succeeded(attempt, { resultRef: null })));
      await store.settle((await claim()).map(attempt => succeeded(attempt)));
      const failing = await claim();
      await store.progress(failing.map(attempt => ({ ...attempt, value: 50, message: null })));
      await store.settle(failing.map(attempt => ended(attempt, 'failed')));
    }

    /** The calls are sequential, so the pool gives all of them one connection. */
    async function replanned(): Promise<string[]> {
      const statements = await orm.em.execute<Array<{ statement: string; custom: string }>>(
        `select statement, custom_plans as custom from pg_prepared_statements`,
      );
      expect(statements).not.toEqual([]);

      return statements.filter(({ custom }) => Number(custom) > trialPlans).map(({ statement }) => statement);
    }
  });
}
