import { expect, test } from '@jest/globals';
import { PermanentError } from '../../src/core/basics/handler-errors.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import { forEachStore } from './support/each-store.ts';
import { aborted } from './support/latch.ts';

const retry = { base: 0, timeouts: true };
const retried = defineJob<null>()({ name: 'retried', timeout: 1, maxAttempts: 3, retry });
const plain = defineJob<null>()({ name: 'plain', timeout: 1, maxAttempts: 3, retry: { base: 0 } });

forEachStore(app => {
  type Job = { readonly signal: AbortSignal };
  const run = async (handle: (job: Job) => Promise<void>, abortGrace = 60_000) => {
    const handlers = [app.jobs.handler(retried, handle), app.jobs.handler(plain, handle)];
    await app.executor(handlers, { abortGrace }).runUntilIdle();
  };
  const failedAfter = (attemptCount: number) => ({ state: 'failed', failureReason: 'timeout', attemptCount });

  test('with `retry.timeouts` on the definition or the job, a timeout is retried until no attempt is left', async () => {
    await app.jobs.submit([
      retried.create(null, { id: 'definition' }),
      plain.create(null, { id: 'job', retry }),
      plain.create(null, { id: 'neither' }),
      retried.create(null, { id: 'replaced', retry: { base: 0 } }),
    ]);

    await run(job => aborted(job.signal));

    expect(await app.jobs.get('definition')).toMatchObject(failedAfter(3));
    expect(await app.jobs.get('job')).toMatchObject(failedAfter(3));
    expect(await app.jobs.get('neither')).toMatchObject(failedAfter(1));
    expect(await app.jobs.get('replaced')).toMatchObject(failedAfter(1));
  });

  test('a timeout is retried after the backoff', async () => {
    await app.jobs.submit(plain.create(null, { id: 'job', retry: { base: '15m', jitter: 0, timeouts: true } }));

    await run(job => aborted(job.signal));

    const nextRunAt = new Date(app.clock.now() / 1000 + 900_000);
    expect(await app.jobs.get('job')).toMatchObject({ state: 'queued', failureReason: 'timeout', nextRunAt });
  });

  test('the job of an abandoned handler is not retried, because that handler may still be running', async () => {
    await app.jobs.submit(retried.create(null, { id: 'job' }));

    await run(() => new Promise(() => {}), 1);

    expect(await app.jobs.get('job')).toMatchObject(failedAfter(1));
  });

  test('a handler that throws a PermanentError after its timeout is not retried', async () => {
    await app.jobs.submit(retried.create(null, { id: 'job' }));

    await run(job => aborted(job.signal).catch(() => Promise.reject(new PermanentError('too large'))));

    expect(await app.jobs.get('job')).toMatchObject(failedAfter(1));
  });
});
