import { expect, test } from '@jest/globals';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import { aClaim, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { aDueJob, aRunningJob, ended, stored, succeeded } from './given.ts';

const due = { scope: '', id: 'due' };

forEachDriver(driver => {
  const on = useJobs(driver);
  const execute = (sql: string) => on.orm.em.fork().execute(sql);

  test.each<[what: string, write: (attempt: Attempt) => Promise<unknown>]>([
    ['a claim', () => on.store.claim(aClaim())],
    ['a start by key', () => on.store.tryStart(due, 'executor-1')],
    ['a success', attempt => on.store.settle([succeeded(attempt, { resultRef: null })])],
    ['a failure', attempt => on.store.settle([ended(attempt, 'failed')])],
    ['a recovery', attempt => on.store.recover([attempt], { requeue: 'always', reason: 'shutdown' })],
    ['progress', attempt => on.store.progress([{ ...attempt, value: 50, message: null }])],
  ])('if the attempt row cannot be written, %s is not written to the job either', async (_, write) => {
    const attempt = await aRunningJob(on);
    await aDueJob(on, due);
    const before = [await stored(on, attempt), await stored(on, due)];
    await execute('alter table durable_job_attempt rename to attempts_elsewhere');

    await expect(write(attempt)).rejects.toMatchObject({ code: 'SCHEMA_MISSING' });

    await execute('alter table attempts_elsewhere rename to durable_job_attempt');
    expect([await stored(on, attempt), await stored(on, due)]).toEqual(before);
  });
});
