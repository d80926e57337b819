import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { aSubmission, createJobs, whenMade, type TestJobs } from '../support/builders.ts';
import { drivers, dropOrm } from '../support/orm.ts';
import { Operator } from './support/operator.ts';

if (drivers.includes('postgresql')) {
  describe('doctor on postgresql', () => {
    let made: TestJobs;
    const on = whenMade('postgresql', () => made);
    const operator = new Operator(on);
    const execute = (sql: string) => made.orm.em.fork().getConnection().execute(sql);

    beforeEach(async () => {
      made = await createJobs('postgresql');
      await execute('alter table durable_job set (autovacuum_enabled = off)');
    });
    afterEach(() => dropOrm(made.orm));

    /** Copies a failed job, with ascending ids. Wide keys fill the indexes with few rows. */
    async function addJobs(count: number): Promise<void> {
      await made.store.submit([aSubmission({ id: 'model' })]);
      await execute(`
        insert into durable_job
        select copy.* from durable_job model, generate_series(1, ${count}) n, jsonb_populate_record(model, jsonb_build_object(
          'id', lpad(n::text, 128, '0'), 'subject', 'order:' || lpad(n::text, 240, '0'),
          'state', 'failed', 'created_at', model.created_at + n, 'finished_at', model.created_at + n
        )) copy
        where model.id = 'model'`);
      await execute(`delete from durable_job where id = 'model'`);
    }

    async function keepOnly(condition: string): Promise<void> {
      await execute(`delete from durable_job where not (${condition})`);
      await execute('vacuum analyze durable_job');
    }

    async function result() {
      const { checks } = JSON.parse((await operator.types('doctor', '--json')).out);
      return checks.find(({ check }: { check: string }) => check === 'no index bloat');
    }
    const passed = { check: 'no index bloat', findings: [], skipped: null };

    test('advises a reindex only once the indexes are mostly empty, and counts that as no problem', async () => {
      await execute('analyze durable_job');
      await addJobs(150_000);
      expect(await result()).toEqual(passed);
      await keepOnly('true');
      expect(await result()).toEqual(passed);
      await keepOnly('id::int % 10 < 3');
      expect(await result()).toEqual(passed);

      await keepOnly('id::int % 100 = 0');
      const { findings, advice } = await result();

      expect(findings).toEqual([]);
      expect(advice).toMatchObject([
        { problem: expect.stringMatching(/durable_job are mostly empty: they take \d\d+ MB, and need about 2 MB/) },
      ]);

      await execute(advice[0].remedy[0]);
      expect(await result()).toEqual(passed);
    });

    test('gives no advice for small indexes, however empty', async () => {
      await addJobs(5000);

      await keepOnly('id::int % 100 = 0');

      expect(await result()).toEqual(passed);
    });
  });
}
