import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import type { JobKey } from '../../../src/core/basics/job-key.ts';
import { aSubmission, type TestJobs } from '../../support/builders.ts';
import { aRunningJob, ended, keyOf, rescheduled, start, stored, type Stored, type StoredRow } from './given.ts';

// Jobs in mid-life, with a value in every column that a transition may clear. They allow three attempts.

const day = 86_400_000_000;
/** The time of the transitions under test; all earlier timestamps are older. */
export const now = Date.UTC(2030, 0, 2) * 1000;
export const later = now + day;

const keptFor = { uniqueKey: 'invoice-7', retry: { lifetime: '9d' } } as const;
export const retryUntil = (firstDue: number) => firstDue + 9 * day;

/** The second attempt of a job that has failed once. */
export async function running(on: TestJobs): Promise<Attempt> {
  const first = await aRunningJob(on, { ...keptFor, maxAttempts: 3, queue: 'slow', onInterrupt: 'requeue' });
  await on.store.settle([rescheduled(first, { error: 'line engaged' })]);
  const second = await start(on, keyOf(first));
  await on.store.progress([{ ...second, value: 40, message: 'two of five' }]);

  return second;
}

/** A running job with a cancel request. */
export async function marked(on: TestJobs): Promise<Attempt> {
  const attempt = await running(on);
  await on.store.cancel(keyOf(attempt), { reason: 'not needed' });

  return attempt;
}

/** A job that waits for its third attempt. */
export async function queued(on: TestJobs, nextRunAt = later): Promise<Attempt> {
  const attempt = await running(on);
  await on.store.settle([rescheduled(attempt, { nextRunAt })]);

  return attempt;
}

export async function failed(on: TestJobs): Promise<Attempt> {
  const attempt = await running(on);
  await on.store.settle([ended(attempt, 'failed')]);

  return attempt;
}

export async function cancelled(on: TestJobs): Promise<Attempt> {
  const attempt = await marked(on);
  await on.store.settle([ended(attempt, 'failed')]);

  return attempt;
}

export const parent: JobKey = { scope: '', id: 'parent' };

/** A job that waits for an interrupted parent, which may still succeed or be cancelled. */
export async function awaiting(on: TestJobs): Promise<JobKey> {
  const attempt = await aRunningJob(on, { id: parent.id });
  const child = aSubmission({ ...keptFor, after: [parent] });
  await on.store.submit([child]);
  await on.store.settle([ended(attempt, 'interrupted')]);

  return keyOf(child);
}

/** The columns that a transition changed, on the job and on each attempt; a new row is listed in full. */
export async function changesOf(on: TestJobs, key: JobKey, move: () => Promise<unknown>) {
  const before = await stored(on, key);
  on.clock.set(now);
  await move();
  const after = await stored(on, key);

  return {
    job: changedColumns(before.job, after.job!),
    attempts: after.attempts.map((attempt, index) => changedColumns(before.attempts[index], attempt)),
  } satisfies Stored;
}

function changedColumns(before: StoredRow = {}, after: StoredRow): StoredRow {
  return Object.fromEntries(Object.entries(after).filter(([column, value]) => value !== before[column]));
}
