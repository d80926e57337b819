import { beforeEach, describe, expect, test } from '@jest/globals';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { definitionsMetadata } from '../../../src/core/rules/executor-metadata.ts';
import { aClaim, anExecutor, aSubmission, someSubmissions, useJobs, type TestJobs } from '../../support/builders.ts';
import { forEachDriver, isMysql } from '../../support/orm.ts';
import { storeInterruptedBy, useSeveralJobs } from './contention.ts';
import { dueJobs, ended, setColumns, stored } from './given.ts';
import { StatementLog } from './statement-log.ts';

const reportFailed = defineJob<unknown>()({ name: 'report.failed' });
const report = defineJob<unknown>()({ name: 'report', onFailure: reportFailed });
const plain = defineJob<unknown>()({ name: 'plain' });
const crash = { requeue: 'declared', reason: 'lease_lapsed' } as const;

forEachDriver(driver => {
  describe('with several processes', () => {
    const [on, second, third] = useSeveralJobs(driver, 3) as [TestJobs, TestJobs, TestJobs];
    const execute = (sql: string) => on.orm.em.fork().execute(sql);
    beforeEach(() => register(on, 'owner'));

    test('two settlements and a recovery that race insert one failure job for each ending', async () => {
      const all: Attempt[] = [];
      for (let round = 0; round < 10; round++) {
        const attempts = await running(on, 12);
        const settlements = attempts.map(attempt => ended(attempt, 'failed'));
        all.push(...attempts);

        await Promise.all([
          on.store.settle(settlements),
          second.store.settle(settlements),
          third.store.recover(attempts, crash),
        ]);
      }

      const endings = await execute(`select id, state from durable_job where name = 'report'`);
      const summary = ({ id, state }: Record<string, unknown>) => `${String(id)} ${String(state)}`;
      expect(endings).toHaveLength(all.length);
      expect((await failures(on)).map(summary).sort()).toEqual(endings.map(summary).sort());
    });

    // SQLite holds its write lock from the read to the write.
    if (driver === 'postgresql') {
      test('two settlements that read a job before its recovery insert no further failure job', async () => {
        const [attempt] = (await running(on, 1)) as [Attempt];
        const inner = storeInterruptedBy(on, () => third.store.recover([attempt], crash));
        const outer = storeInterruptedBy(on, () => inner.settle([ended(attempt, 'failed')]));

        expect(await outer.settle([ended(attempt, 'failed')])).toEqual([{ answer: 'lost' }]);

        expect(await failures(on)).toMatchObject([{ id: attempt.id, state: 'interrupted' }]);
      });

      test('a job that changes between the read and the write gets its failure job in the locked pass', async () => {
        const [attempt] = (await running(on, 1)) as [Attempt];
        const store = storeInterruptedBy(on, () => on.store.progress([{ ...attempt, value: 50, message: null }]));

        await store.settle([ended(attempt, 'failed')]);

        expect(await failures(on)).toMatchObject([{ id: attempt.id, state: 'failed' }]);
      });

      // SQLite refuses the edit.
      test('a job that SQL has queued without attempts gets a failure job when it is set aside', async () => {
        const job = aSubmission({ definition: report, maxAttempts: 1 });
        await dueJobs(on, [job]);
        await setColumns(on.orm, job, { attempt_count: 1 });

        await on.store.claim(aClaim({ executorId: 'owner', definitions: [report] }));

        expect(await failures(on)).toEqual([
          { id: job.id, name: 'report', state: 'failed', reason: 'attempts_exhausted', message: null },
        ]);
      });
    }

    test('if the failure job cannot be inserted, the job stays running', async () => {
      const [attempt] = (await running(on, 1)) as [Attempt];
      const before = await stored(on, attempt);
      await execute('create unique index one_job on durable_job (scope_hash)');

      const [settled] = await Promise.allSettled([on.store.settle([ended(attempt, 'failed')])]);
      await execute(`drop index one_job${isMysql(driver) ? ' on durable_job' : ''}`);

      expect(settled.status).toBe('rejected');
      expect(await stored(on, attempt)).toEqual(before);
    });

    test('a batch larger than one insert statement gets all its failure jobs', async () => {
      const attempts = await running(on, 501);

      await second.store.recover(attempts, crash);

      expect(new Set((await failures(on)).map(({ id }) => id)).size).toBe(501);
    });

    test("a job whose executor's row was deleted follows an active executor that handles it", async () => {
      const [attempt] = (await running(on, 1)) as [Attempt];
      await register(second, 'successor');
      await execute(`delete from durable_executor where id = 'owner'`);

      await third.store.recoverLapsed(10);

      expect(await failures(on)).toMatchObject([{ id: attempt.id, state: 'interrupted' }]);
    });

    test('a job follows the definition of the executor that ran it, not a newer one', async () => {
      await register(on, 'older', [defineJob<unknown>()({ name: 'report' })]);
      const attempts = await running(on, 1, 'older');

      expect(await third.store.recover(attempts, crash)).toEqual(['interrupted']);
      expect(await failures(on)).toEqual([]);
    });

    test.each([
      '{not json',
      'null',
      '{"definitions":[],"failureJobs":[{"name":"x","of":[0]}]}',
      '{"definitions":[{"name":"report","version":"1"}],"failureJobs":[{"name":"x","priority":"high","of":[0]}]}',
    ])("the executor metadata %s doesn't block recovery", async metadata => {
      const attempts = await running(on, 1);
      await on.orm.em.fork().execute(`update durable_executor set metadata = ? where id = 'owner'`, [metadata]);

      expect(await third.store.recover(attempts, crash)).toEqual(['interrupted']);
      expect(await failures(on)).toEqual([]);
    });
  });

  describe('statements', () => {
    const log = new StatementLog();
    const on = useJobs(driver, log.options);

    test("an executor's settlements don't read its row, and need a transaction only for a failure job", async () => {
      await register(on, 'owner');
      await dueJobs(on, [aSubmission({ definition: plain })]);
      const { attempts } = await on.store.claim(aClaim({ executorId: 'owner', definitions: [plain] }));
      const reports = await running(on, 20);

      const without = await log.of(() => on.store.settle([ended(attempts[0]!, 'failed')]));
      const withJobs = await log.of(() => on.store.settle(reports.map(attempt => ended(attempt, 'failed'))));

      // PostgreSQL adds `begin`, the idle timeout and `commit`. SQLite always has a transaction.
      expect(withJobs.length - without.length).toBe(driver === 'postgresql' ? 4 : 1);
      expect([...without, ...withJobs].filter(statement => statement.includes('durable_executor'))).toEqual([]);
    });
  });
});

function register({ store }: TestJobs, id: string, definitions = [report, plain]): Promise<void> {
  return store.register(anExecutor({ id, metadata: definitionsMetadata(definitions) }));
}

async function running(on: TestJobs, count: number, executorId = 'owner'): Promise<Attempt[]> {
  await dueJobs(on, someSubmissions(count, { definition: report }));
  return (await on.store.claim(aClaim({ executorId, definitions: [report], limit: count }))).attempts;
}

async function failures({ orm }: TestJobs): Promise<Array<Record<string, unknown>>> {
  const rows = await orm.em.fork().execute(`select failure from durable_job where name <> 'report'`);
  return rows.map(({ failure }) => JSON.parse(failure as string) as Record<string, unknown>);
}
