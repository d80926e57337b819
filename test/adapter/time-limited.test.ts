import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { QueryTooSlowError } from '../../src/core/contracts/operator-actions.ts';
import { sql } from '../../src/adapter/sql/statement.ts';
import { withStatementTimeout } from '../../src/adapter/connection/sessions.ts';
import { postgresqlDialect } from '../../src/adapter/sql/postgresql/postgresql-dialect.ts';
import { failJob } from '../dashboard/support/failed-job.ts';
import { Visitor } from '../dashboard/support/visitor.ts';
import { adapterOf } from '../support/adapter.ts';
import { aSubmission, createJobs, openJobs, type TestJobs } from '../support/builders.ts';
import { untilBlocked } from '../support/lock-waits.ts';
import { dbNameOf, drivers, dropOrm } from '../support/orm.ts';

const shown = sql`select current_setting('statement_timeout') as value`;

if (drivers.includes('postgresql')) {
  let on: TestJobs;
  beforeAll(async () => void (on = await createJobs('postgresql')));
  afterAll(() => dropOrm(on.orm));

  const sessionOf = ({ orm, clock }: TestJobs) => adapterOf(orm.em as never, clock, {}).session;

  test('a search is limited to three seconds, and later statements on the connection are not', async () => {
    const session = sessionOf(on);

    expect(await withStatementTimeout(session, postgresqlDialect, 'admin.list()').read(shown)).toEqual([
      { value: '3s' },
    ]);
    expect(await session.read(shown)).toEqual([{ value: '0' }]);
  });

  test('a search is not JIT-compiled, and later statements on the connection may be', async () => {
    const [session, jit] = [sessionOf(on), sql`show jit`];
    const before = await session.read(jit);

    expect(await withStatementTimeout(session, postgresqlDialect, 'admin.list()').read(jit)).toEqual([{ jit: 'off' }]);
    expect(await session.read(jit)).toEqual(before);
  });

  test('a bulk call outlasts the limit, except in the dashboard', async () => {
    const { admin, deadLetters } = on.jobs;
    await failJob(on, aSubmission({ id: 'failed' }));
    await on.jobs.submit(aSubmission({ id: 'queued' }));
    const { id: group } = (await deadLetters.groups()).groups[0]!;
    const locker = on.orm.em.fork();
    await locker.begin();
    await locker.execute('lock table durable_job in access exclusive mode');

    const calls = Promise.allSettled([
      admin.cancelAll({}, { limit: 'all' }),
      deadLetters.purge({ group }, { limit: 'all' }),
    ]);
    try {
      await untilBlocked(on.orm, 2);
      const { status } = await new Visitor(on).get({ page: 'bulk', do: 'bulk-retry', view: 'failed', group });
      expect(status).toBe(503);
    } finally {
      await locker.rollback();
    }

    expect(await calls).toMatchObject([{ value: { affected: 1 } }, { value: { affected: 1 } }]);
  });

  test('a shorter application timeout is kept, and a search that exceeds it throws a specific error', async () => {
    await on.orm.em.fork().execute(`alter database ${dbNameOf(on.orm)} set statement_timeout = '2500ms'`);
    const hurried = await openJobs(on);
    expect(await withStatementTimeout(sessionOf(hurried), postgresqlDialect, 'admin.list()').read(shown)).toEqual([
      { value: '2500ms' },
    ]);

    await on.orm.em.fork().transactional(async em => {
      await em.execute('lock table durable_job in access exclusive mode');
      const { admin, deadLetters } = hurried.jobs;

      const refused = expect.objectContaining({ code: 'QUERY_TOO_SLOW', operation: 'admin.list()' });
      await expect(admin.list({ text: 'x' })).rejects.toEqual(refused);
      await expect(admin.find('x')).rejects.toThrow(QueryTooSlowError);
      await expect(admin.lanes()).rejects.toThrow(QueryTooSlowError);
      await Promise.all([
        expect(deadLetters.groups()).rejects.toThrow(QueryTooSlowError),
        expect(admin.cancelAll({}, { limit: 1 })).rejects.toThrow(QueryTooSlowError),
      ]);
    });

    expect(await hurried.jobs.admin.list({ text: 'x' })).toMatchObject({ jobs: [] });
  });
}
