import { afterEach, expect, jest, test } from '@jest/globals';
import { jobPoll } from '../../src/admin/jobs/job-poll.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { aSubmission } from '../support/builders.ts';
import { timers } from '../support/timers.ts';

afterEach(() => void jest.useRealTimers());

async function watched() {
  const jobs = new MemoryJobs();
  await jobs.submit(aSubmission({ id: 'a' }));
  const watch = jobs.watch('a');
  await watch.next();

  return { jobs, watch };
}

test("wait() and watch() work under the application's fake timers", async () => {
  jest.useFakeTimers();
  const { jobs, watch } = await watched();
  const ends = Promise.all([jobs.wait('a', { timeout: '50s' }), watch.next()]);

  await expect(jobs.wait('a', { timeout: 30 })).rejects.toMatchObject({ code: 'WAIT_TIMEOUT', state: 'queued' });
  await jobs.cancel('a');

  expect(await ends).toMatchObject([{ state: 'cancelled' }, { value: { state: 'cancelled' } }]);
});

test('only a pending call keeps the process alive', async () => {
  const { jobs, watch } = await watched();
  const before = timers();

  void watch.next();
  expect(timers()).toBe(before + 1);
  await watch.return();
  await jobs.wait('a', { timeout: 30 }).catch(() => {});

  expect(timers()).toBeLessThanOrEqual(before);
});

test('wait() reads its job once more at its timeout', async () => {
  const { jobs } = await watched();
  jobs[jobPoll].timers.delay = () => new Promise(() => {});
  const waiting = jobs.wait('a', { timeout: 1 });
  await jobs.cancel('a');

  expect(await waiting).toMatchObject({ state: 'cancelled' });
});
