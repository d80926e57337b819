import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import { MemoryJobs } from '../../src/memory/memory-jobs.ts';
import { turns } from './support/latch.ts';
import { Log } from './support/log.ts';

const work = defineJob<object>()({ name: 'work' });

beforeEach(() => void jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask'] }));
afterEach(() => void jest.useRealTimers());

test('a stop retries rejected outcomes immediately, and once more at its deadline', async () => {
  const log = new Log();
  const jobs = new MemoryJobs({ logger: log });
  const down = new Error('no database');
  const settle = jest.spyOn(jobs.store, 'settle').mockRejectedValueOnce(down).mockRejectedValueOnce(down);
  await jobs.submit(work.create({}, { id: 'a' }));
  const executor = jobs.executor({ handlers: [jobs.handler(work, () => {})], drainTimeout: 0, abortGrace: 50 });
  await executor.start();
  await pass(0);
  expect(settle).toHaveBeenCalledTimes(1);

  // The first backoff is 100 ms, so only the stop can cause these retries.
  const stopped = executor.stop();
  await pass(49);
  expect(settle).toHaveBeenCalledTimes(2);
  await pass(1);
  expect(settle).toHaveBeenCalledTimes(3);

  await stopped;
  expect(log.of('executor_stopped')).toMatchObject([{ unsettled: 0 }]);
  expect(await jobs.get('a')).toMatchObject({ state: 'succeeded' });
});

/** The executor yields with `setImmediate()`, which isn't faked, so it also needs real event loop turns. */
async function pass(ms: number): Promise<void> {
  await jest.advanceTimersByTimeAsync(ms);
  await turns(20);
}
