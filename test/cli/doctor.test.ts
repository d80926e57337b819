import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { addSteps as postgresqlSteps } from '../../migrations/0009-durable-steps/postgresql.ts';
import { addSteps as sqliteSteps } from '../../migrations/0009-durable-steps/sqlite.ts';
import { createTables as mysqlTables } from '../../migrations/0010-durable-mysql/mysql.ts';
import { addColumns as mysqlColumns } from '../../migrations/0011-durable-subjects-logs/mysql.ts';
import * as mysqlContent from '../../migrations/0012-durable-inbox-content/mysql.ts';
import * as postgresqlContent from '../../migrations/0012-durable-inbox-content/postgresql.ts';
import * as sqliteContent from '../../migrations/0012-durable-inbox-content/sqlite.ts';
import { jobEntities } from '../../src/index.ts';
import { aSubmission, buildReport, createJobs, whenMade, type TestJobs } from '../support/builders.ts';
import { dropOrm, forEachDriver, isMysql } from '../support/orm.ts';
import { Operator } from './support/operator.ts';

forEachDriver(driver => {
  let made: TestJobs;
  beforeAll(async () => void (made = await createJobs(driver)));
  afterAll(() => dropOrm(made.orm));
  const on = whenMade(driver, () => made);
  const operator = new Operator(on);

  async function checks(): Promise<ReadonlyArray<{ check: string; findings: unknown[]; skipped: string | null }>> {
    return JSON.parse((await operator.types('doctor', '--json')).out).checks;
  }

  test('doctor runs every check and finds nothing in a new database', async () => {
    // The clock of tests is years ahead.
    const others = (await checks()).filter(({ check }) => check !== 'clocks');

    expect(others.flatMap(({ findings }) => findings)).toEqual([]);
    expect(others.filter(({ skipped }) => skipped !== null)).toEqual([]);
  });

  describe('old inbox receipts', () => {
    const execute = (sql: string) => on.orm.em.fork().execute(sql);
    const receipt = (state: string, days: number) => {
      const at = on.clock.now() - days * 86_400_000_000;
      return execute(`insert into durable_inbox_message
        (message_id, consumer, name, version, content_hash, state, failure_count, received_at, finished_at)
        values ('${state}-${days}', 'billing', 'order.paid', '1', '${'0'.repeat(64)}', '${state}', 0, ${at}, ${at})`);
    };
    beforeEach(() => on.clock.set(Date.now() * 1000));
    afterEach(async () => {
      on.clock.reset();
      await execute('delete from durable_inbox_message');
    });

    test('get advice that names the oldest and leaves the exit code 0, until they are pruned', async () => {
      for (const days of [1, 101, 400]) await receipt('processed', days);

      const { code, out } = await operator.types('doctor');
      await on.jobs.unitOfWork.prune({ olderThan: '30d', consumers: ['billing'] });

      expect(out).toMatch(
        /i The oldest processed inbox receipt is 400 d old\..*\n.*jobs\.unitOfWork\.prune\(.*consumers: \["billing"\]/,
      );
      expect(code).toBe(0);
      expect((await operator.types('doctor')).out).not.toContain('receipt');
    });

    test('get no advice if they are kept for a quarter, or are dead letters', async () => {
      await receipt('processed', 99);
      await receipt('dead_lettered', 400);

      expect((await operator.types('doctor')).out).not.toContain('receipt');
    });
  });

  test('doctor says in one sentence that all tables are missing', async () => {
    const empty = await createJobs(driver);
    try {
      for (const { meta } of jobEntities.toReversed()) {
        await empty.orm.em.fork().execute(`drop table ${meta.tableName} ${driver === 'sqlite' ? '' : 'cascade'}`);
      }

      const { out } = await new Operator(whenMade(driver, () => empty)).types('doctor');

      expect(out).toContain('✗ The tables are missing.\n    npx mikro-orm migration:create');
    } finally {
      await dropOrm(empty.orm);
    }
  });

  describe('the table of stored dead letters', () => {
    const execute = (sql: string) => on.orm.em.fork().execute(sql);
    const { addContent } = isMysql(driver) ? mysqlContent : driver === 'sqlite' ? sqliteContent : postgresqlContent;
    // The clock check must pass too.
    beforeEach(() => on.clock.set(Date.now() * 1000));
    afterEach(async () => {
      on.clock.reset();
      await execute('drop table if exists durable_inbox_content');
      for (const sql of addContent()) await execute(sql);
    });

    test('must exist', async () => {
      await execute('drop table durable_inbox_content');

      const { code, out } = await operator.types('doctor');

      expect(out).toContain('✗ The schema is out of date. Missing: table durable_inbox_content');
      expect(code).toBe(1);
    });

    test('must have its indexes', async () => {
      await execute(`drop index durable_inbox_content_key ${isMysql(driver) ? 'on durable_inbox_content' : ''}`);

      const { code, out } = await operator.types('doctor');

      expect(out).toContain('✗ The schema is out of date. Missing: index durable_inbox_content_key.');
      expect(code).toBe(1);
    });
  });

  test('doctor reports the table of steps if its migration has not run', async () => {
    await on.orm.em.fork().execute('drop table durable_job_step');

    const { code, out } = await operator.types('doctor');
    const migration = isMysql(driver) ? mysqlTables : driver === 'sqlite' ? sqliteSteps : postgresqlSteps;
    for (const sql of migration()) await on.orm.em.fork().execute(sql);

    expect(code).toBe(1);
    expect(out).toContain('The schema is out of date. Missing: table durable_job_step, index durable_job_step_batch.');
  });

  test('doctor reports a missing index and a missing column, and nothing else', async () => {
    await on.orm.em.fork().execute(`drop index durable_job_claim ${isMysql(driver) ? 'on durable_job' : ''}`);
    await on.orm.em.fork().execute('alter table durable_job drop column trace_state');

    const { code, out } = await operator.types('doctor');

    expect(code).toBe(1);
    expect(out).toContain(
      'The schema is out of date. Missing: column durable_job.trace_state, index durable_job_claim.',
    );
    expect(out).toContain('npx mikro-orm migration:create');
    await on.orm.em.fork().execute('alter table durable_job add column trace_state varchar(512)');
    // MySQL's statements name the indexes that they use.
    if (isMysql(driver)) {
      await on.orm.em.fork().execute('drop table durable_job');
      await on.orm.em.fork().transactional(async em => {
        for (const sql of [...mysqlTables(), ...mysqlColumns()]) await em.execute(sql);
      });
    }
  });

  test('doctor reports jobs that no executor handles', async () => {
    await on.orm.em.fork().execute('delete from durable_executor');
    await on.jobs.submit(aSubmission({ definition: buildReport }));

    expect((await operator.types('doctor')).out).toContain(
      'No active executor handles report.build@2 in queue default: 1 job waiting.',
    );
  });
});
