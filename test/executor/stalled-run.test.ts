import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { ExecutorStalledError } from '../../src/core/basics/errors.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import { MemoryJobs } from '../../src/memory/memory-jobs.ts';
import { Log } from './support/log.ts';

const work = defineJob<number>()({ name: 'work' });
const down = new Error('down');
const minute = 60_000;
let jobs: MemoryJobs;

beforeEach(() => {
  jest.useFakeTimers();
  jobs = new MemoryJobs({ logger: new Log() });
});
afterEach(() => void jest.useRealTimers());

/** Runs jobs that take as long as their payloads say. Returns the result, the error, or `running` after `ms`. */
async function outcomeAfter(ms: number, ...durations: number[]): Promise<unknown> {
  await jobs.submit(durations.map(duration => work.create(duration)));
  const handler = jobs.handler(work, job => new Promise<void>(resolve => setTimeout(resolve, job.payload)));
  let outcome: unknown = 'running';
  const note = (value: unknown) => void (outcome = value);
  jobs
    .executor({ handlers: [handler], lease: '60s' })
    .runUntilIdle()
    .then(note, note);
  await jest.advanceTimersByTimeAsync(ms);

  return outcome;
}

test('runUntilIdle() rejects with the cause if claims keep failing, and leaves no timer', async () => {
  jest.spyOn(jobs.store, 'claim').mockRejectedValue(down);

  const outcome = await outcomeAfter(2 * minute, 0);

  expect(outcome).toBeInstanceOf(ExecutorStalledError);
  expect(outcome).toHaveProperty('cause', down);
  expect(jest.getTimerCount()).toBe(0);
});

test('it rejects if outcomes keep failing', async () => {
  jest.spyOn(jobs.store, 'settle').mockRejectedValue(down);

  expect(await outcomeAfter(2 * minute, 0)).toBeInstanceOf(ExecutorStalledError);
});

test.each(['register', 'resolve', 'claim', 'settle'] as const)('it rejects if %s() hangs', async method => {
  jest.spyOn(jobs.store, method).mockReturnValue(new Promise<never>(() => {}));

  expect(await outcomeAfter(2 * minute, 0)).toBeInstanceOf(ExecutorStalledError);
});

test('it rejects if the lease is lost while a handler hangs', async () => {
  jest.spyOn(jobs.store, 'renew').mockRejectedValue(down);
  jest.spyOn(jobs.store, 'retire').mockRejectedValue(down);

  expect(await outcomeAfter(4 * minute, 60 * minute)).toBeInstanceOf(ExecutorStalledError);
});

test('it outlasts a shorter outage', async () => {
  const claim = jest.spyOn(jobs.store, 'claim').mockRejectedValue(down);
  setTimeout(() => claim.mockRestore(), 50_000);

  expect(await outcomeAfter(2 * minute, 0)).toMatchObject({ succeeded: 1, timedOut: false });
});

test.each([[[3 * minute]], [[0, 3 * minute]]])('slow handlers are no stall: %j ms', async durations => {
  expect(await outcomeAfter(4 * minute, ...durations)).toMatchObject({ succeeded: durations.length, timedOut: false });
  expect(jest.getTimerCount()).toBe(0);
});

test('a failed start leaves no timer', async () => {
  jest.spyOn(jobs.store, 'register').mockRejectedValue(down);

  expect(await outcomeAfter(1000, 0)).toBe(down);
  expect(jest.getTimerCount()).toBe(0);
});
