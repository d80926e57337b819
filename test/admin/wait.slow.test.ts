import { expect, test } from '@jest/globals';
import { jobPoll } from '../../src/admin/jobs/job-poll.ts';
import { waitForEnd } from '../../src/admin/jobs/wait.ts';
import type { JobKey } from '../../src/core/basics/job-key.ts';
import type { Store } from '../../src/core/contracts/store.ts';
import type { JobSnapshot } from '../../src/core/job/snapshot.ts';
import { tapped, type Taps } from '../executor/support/tap.ts';
import { aRunningJob, succeeded, aDueJob, keyOf, rescheduled } from '../adapter/store/given.ts';
import { aSubmission, sendMail, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';

forEachDriver(driver => {
  const statements: string[] = [];
  const on = useJobs(driver, { debug: ['query'], logger: text => void statements.push(text) });

  /** The result of a wait if this happens after it has seen the job. */
  async function waitAround(id: string, timeout: '3s' | '50s', happen: () => Promise<unknown>): Promise<unknown> {
    statements.length = 0;
    const answer = on.jobs
      .scope('')
      .wait(id, { timeout })
      .catch((error: unknown) => error);
    await until(() => statements.some(text => text.includes('trace_parent')));
    await happen();

    return answer;
  }

  test('a job that is deleted on success counts as succeeded when it is gone', async () => {
    const attempt = await aRunningJob(on, { keep: 'nothing' });

    const answer = await waitAround(attempt.id, '50s', () =>
      on.store.settle([succeeded(attempt, { resultRef: null })]),
    );

    expect(answer).toMatchObject({ state: 'succeeded' });
  });

  test('any other deleted job does not count as succeeded', async () => {
    await on.jobs.submit(aSubmission({ id: 'a' }));

    const answer = await waitAround('a', '3s', () => on.orm.em.fork().execute('delete from durable_job'));

    expect(answer).toMatchObject({ code: 'WAIT_TIMEOUT', state: null });
  });

  /** Calls `interfere` after the wait's first read, and cancels a new job with the same id after three empty reads. */
  function waitInterfering(key: JobKey, interfere: () => Promise<unknown>): Promise<JobSnapshot> {
    let reads = 0;
    let emptyReads = 0;
    const tap = async (read: () => Promise<unknown>) => {
      const job = await read();
      if (++reads === 1) await interfere();
      if (job === null && ++emptyReads === 3) {
        await on.jobs.submit(aSubmission({ id: key.id }));
        await on.jobs.cancel(key.id, { reason: 'a new job' });
      }
      return job;
    };

    return waitForEnd(
      tapped(on.store, { get: tap, details: tap } as Taps) as Store,
      on.jobs[jobPoll],
      keyOf(key),
      '50s',
    );
  }

  const cancelAndPurge = async ({ id }: JobKey) => {
    await on.jobs.cancel(id);
    expect(await on.jobs.scope('').purge({ ids: [id] }, { limit: 1 })).toMatchObject({ affected: 1 });
  };
  const stillWaited = { state: 'cancelled', cancelReason: 'a new job' };

  test("a job with keep: 'nothing' that succeeds right after the first read is returned without its payload", async () => {
    const attempt = await aRunningJob(on, { keep: 'nothing' });
    const running = await on.jobs.get(attempt.id);

    const job = await waitInterfering(attempt, () => on.store.settle([succeeded(attempt, { resultRef: null })]));

    expect(job).toStrictEqual({ ...running, state: 'succeeded' });
  });

  test('a job that is kept on success has not succeeded if it is purged right after the first read', async () => {
    const key = await aDueJob(on);

    expect(await waitInterfering(key, () => cancelAndPurge(key))).toMatchObject(stillWaited);
  });

  test("a job with keep: 'nothing' has not succeeded if it is replaced", async () => {
    const change = () => sendMail.create({}, { keep: 'nothing', dedupe: { key: 'a', replace: true } });
    const { job } = await on.jobs.submit(change());

    expect(await waitInterfering(job, () => on.jobs.submit(change()))).toMatchObject(stillWaited);
  });

  test("a job with keep: 'nothing' has not succeeded if it is purged after a cancel request", async () => {
    const attempt = await aRunningJob(on, { keep: 'nothing' });
    await on.jobs.cancel(attempt.id);

    const job = await waitInterfering(attempt, async () => {
      await on.store.settle([succeeded(attempt, { resultRef: null })]);
      await cancelAndPurge(attempt);
    });

    expect(job).toMatchObject(stillWaited);
  });

  test("a job with keep: 'nothing' has not succeeded if it is purged while it waits for a retry", async () => {
    const attempt = await aRunningJob(on, { keep: 'nothing', maxAttempts: 2 });
    await on.store.settle([rescheduled(attempt)]);

    expect(await waitInterfering(attempt, () => cancelAndPurge(attempt))).toMatchObject(stillWaited);
  });
});
