import { expect, test } from '@jest/globals';
import { aRunningJob, succeeded } from '../adapter/store/given.ts';
import { aSubmission, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';

forEachDriver(driver => {
  const statements: string[] = [];
  const on = useJobs(driver, { debug: ['query'], logger: text => void statements.push(text) });

  /** The result of a wait if this happens after it has seen the job. */
  async function waitAround(id: string, happen: () => Promise<unknown>): Promise<unknown> {
    statements.length = 0;
    const answer = on.jobs
      .scope('')
      .wait(id, { timeout: '3s' })
      .catch((error: unknown) => error);
    await until(() => statements.some(text => text.includes('trace_parent')));
    await happen();

    return answer;
  }

  test('a job that is deleted on success counts as succeeded when it is gone', async () => {
    const attempt = await aRunningJob(on, { keep: 'nothing' });

    const answer = await waitAround(attempt.id, () => on.store.settle([succeeded(attempt, { resultRef: null })]));

    expect(answer).toMatchObject({ state: 'succeeded' });
  });

  test('any other deleted job does not count as succeeded', async () => {
    await on.jobs.submit(aSubmission({ id: 'a' }));

    const answer = await waitAround('a', () => on.orm.em.fork().execute('delete from durable_job'));

    expect(answer).toMatchObject({ code: 'WAIT_TIMEOUT', state: null });
  });
});
