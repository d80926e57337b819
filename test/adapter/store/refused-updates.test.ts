import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { aSubmission, createJobs, openJobs, type TestJobs } from '../../support/builders.ts';
import { closeOrm, dropOrm, forEachDriver, isMysql, type Driver } from '../../support/orm.ts';

/** An application's trigger that skips updates of jobs. */
const skipping: Partial<Record<Driver, string[]>> = {
  sqlite: ['create trigger guard before update on durable_job begin select raise(ignore); end'],
  postgresql: [
    `create function guard() returns trigger language plpgsql as 'begin return null; end'`,
    'create trigger guard before update on durable_job for each row execute function guard()',
  ],
};

forEachDriver(driver => {
  // A MySQL trigger can't skip a row.
  if (isMysql(driver)) return;

  let on: TestJobs;
  beforeAll(async () => {
    on = await createJobs(driver);
    await on.jobs.submit([aSubmission({ id: 'queued' }), aSubmission({ id: 'failed' })]);
    await on.orm.em
      .fork()
      .execute(`update durable_job set state = 'failed', finished_at = 1, attempt_count = 1 where id = 'failed'`);
    for (const statement of skipping[driver]!) await on.orm.em.fork().execute(statement);
  });
  afterAll(() => dropOrm(on.orm));

  test.each([
    ['cancel', 'queued'],
    ['runNow', 'queued'],
    ['retry', 'failed'],
    ['markSucceeded', 'failed'],
  ] as const)("%s() throws a descriptive error when the database skips the job's updates", async (call, id) => {
    await expect(on.jobs.scope('')[call](id)).rejects.toMatchObject({
      code: 'UPDATE_REFUSED',
      key: { scope: '', id },
      message: expect.stringContaining('a trigger or rule'),
    });
  });

  if (driver === 'postgresql') {
    test('cancel() throws that error for a job that row-level security lets it read but not update', async () => {
      const role = `reader_${randomUUID().replaceAll('-', '')}`;
      const run = (sql: string) => on.orm.em.fork().execute(sql);
      await run(`create role ${role}`);
      const restricted = await openJobs(on, { pool: { min: 0, max: 1, idleTimeoutMillis: 600_000 } });

      try {
        await run(`grant select, insert, update, delete on all tables in schema public to ${role}`);
        await run('alter table durable_job enable row level security');
        await run('create policy readable on durable_job for select using (true)');
        await restricted.orm.em.fork().execute(`set role ${role}`);

        await expect(restricted.jobs.scope('').cancel('queued')).rejects.toMatchObject({ code: 'UPDATE_REFUSED' });
      } finally {
        await closeOrm(restricted.orm);
        await run(`drop owned by ${role}; drop role ${role}`);
      }
    });
  }
});
