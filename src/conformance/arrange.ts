import { assert } from './assert.ts';
import type { Attempt, AttemptRef, Settlement } from '../core/contracts/attempt.ts';
import { defineJob } from '../core/job/define-job.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import type { RecurringUpsert } from '../core/contracts/recurring-store.ts';
import type { AttemptSnapshot, JobSnapshot } from '../core/job/snapshot.ts';
import type { JobState } from '../core/job/states.ts';
import type { SettleAnswer } from '../core/contracts/job-store.ts';
import type { Submission } from '../core/job/submission.ts';
import type { Micros } from '../core/basics/clock.ts';
import {
  aRecurringJob,
  aSubmission,
  failed,
  interrupted,
  keyOf,
  rescheduled,
  snoozed,
  succeeded,
  theExecutor,
  type RecurringGiven,
  type SubmissionGiven,
} from './builders.ts';
import type { Handle } from './harness.ts';

type On = Pick<Handle, 'store'>;

/** A definition for jobs that a test must not claim: by default, `aClaim()` requests only `mail.send` jobs. */
export const background = defineJob<unknown>()({ name: 'conformance.background' });

export async function submitted({ store }: On, given: SubmissionGiven = {}): Promise<Submission> {
  const submission = aSubmission(given);
  await store.submit([submission]);

  return submission;
}

/** Submits and starts a new job, and returns its attempt. */
export async function started(on: On, given: SubmissionGiven = {}, executorId = theExecutor): Promise<Attempt> {
  return startOf(on, await submitted(on, given), executorId);
}

/** Starts an existing job, and asserts that it could be started. */
export async function startOf({ store }: On, key: JobKey, executorId = theExecutor): Promise<Attempt> {
  const attempt = await store.tryStart(keyOf(key), executorId);
  assert.ok(attempt, `job "${key.id}" is queued, due and has starts left, but tryStart() answered null`);

  return attempt;
}

export async function settled({ store }: On, settlement: Settlement): Promise<SettleAnswer> {
  return only(await store.settle([settlement]));
}

/** Creates a job and brings it to `state`, using only calls of the store contract. */
export async function aJobIn(on: On, state: JobState, given: SubmissionGiven = {}): Promise<JobKey> {
  switch (state) {
    case 'queued':
      return keyOf(await submitted(on, given));
    case 'awaiting': {
      const parent = await submitted(on, { definition: background, scope: given.scope ?? '' });
      return keyOf(await submitted(on, { ...given, after: [parent] }));
    }
    case 'running':
      return keyOf(await started(on, given));
    case 'cancelled': {
      const key = await submitted(on, given);
      await on.store.cancel(keyOf(key), {});
      return keyOf(key);
    }
    case 'succeeded':
    case 'failed':
    case 'interrupted': {
      const attempt = await started(on, given);
      await on.store.settle([{ succeeded, failed, interrupted }[state](attempt)]);
      return keyOf(attempt);
    }
  }
}

/** Creates a running parent job and a child that awaits it. */
export async function aParentAndChild(on: On): Promise<readonly [parent: Attempt, child: JobKey]> {
  const parent = await started(on);
  return [parent, keyOf(await submitted(on, { after: [keyOf(parent)] }))];
}

export async function storedRecurring(
  { recurring }: Pick<Handle, 'recurring'>,
  nextFireAt: Micros | null,
  given: RecurringGiven = {},
): Promise<RecurringUpsert> {
  const job = aRecurringJob(nextFireAt, given);
  await recurring.upsertRecurring(job);

  return job;
}

/**
 * A builder for each outcome of a settlement (the write that ends an attempt). Those that requeue the job make it due
 * immediately.
 */
export const settlements: Readonly<Record<Settlement['outcome'], (attempt: Attempt) => Settlement>> = {
  succeeded: attempt => succeeded(attempt),
  failed: attempt => failed(attempt),
  interrupted: attempt => interrupted(attempt),
  rescheduled: attempt => rescheduled(attempt, attempt.startedAt),
  snoozed: attempt => snoozed(attempt, attempt.startedAt),
};
export const outcomes = Object.keys(settlements) as Array<Settlement['outcome']>;

/** Reads a job, and asserts that it exists. */
export async function jobOf({ store }: On, key: JobKey): Promise<JobSnapshot> {
  const job = await store.get(keyOf(key));
  assert.ok(job, `there is no job "${key.id}" in scope "${key.scope}"`);

  return job;
}

export async function stateOf(on: On, key: JobKey): Promise<JobState> {
  return (await jobOf(on, key)).state;
}

export function statesOf(on: On, keys: readonly JobKey[]): Promise<JobState[]> {
  return Promise.all(keys.map(key => stateOf(on, key)));
}

/** Reads an attempt, and asserts that it exists. */
export async function attemptOf({ store }: On, ref: AttemptRef): Promise<AttemptSnapshot> {
  const attempt = (await store.attempts(keyOf(ref))).find(({ attempt }) => attempt === ref.attempt);
  assert.ok(attempt, `job "${ref.id}" has no attempt ${ref.attempt}`);

  return attempt;
}

export async function attemptStatesOf({ store }: On, key: JobKey): Promise<string[]> {
  return (await store.attempts(keyOf(key))).map(({ state }) => state);
}

/** Asserts that a list has exactly one element, and returns it. */
export function only<T>(list: readonly T[]): T {
  assert.equal(list.length, 1, `expected one answer for one question, got ${list.length}`);
  return list[0]!;
}

export function idsOf(keys: ReadonlyArray<{ readonly id: string }>): string[] {
  return keys.map(({ id }) => id);
}

/** Asserts the values of the fields in `expected`, and ignores all other fields. */
export function assertHas<T extends object>(actual: T | null | undefined, expected: Partial<T>): void {
  assert.ok(actual, 'there is nothing to compare');
  const named = Object.keys(expected).map(field => [field, actual[field as keyof T]]);

  assert.deepEqual(Object.fromEntries(named), expected);
}

/** Asserts that the call changes neither the job nor its attempts. */
export async function assertUnchanged<T>(on: On, key: JobKey, call: () => Promise<T>): Promise<T> {
  const before = await jobWithAttempts(on, key);
  const answer = await call();

  assert.deepEqual(await jobWithAttempts(on, key), before, 'the job or its attempts were changed');
  return answer;
}

/** Asserts that the call rejects with an error that has this `code`, and returns the error. */
export async function assertRejects(call: () => Promise<unknown>, code: string): Promise<Record<string, unknown>> {
  let thrown: unknown;
  await assert.rejects(
    async () => call(),
    (error: unknown) => {
      thrown = error;
      assert.equal(
        (error as { code?: unknown }).code,
        code,
        `expected an error of code ${code}, got: ${String(error)}`,
      );
      return true;
    },
  );

  return thrown as Record<string, unknown>;
}

async function jobWithAttempts({ store }: On, key: JobKey): Promise<unknown> {
  return { job: await store.get(keyOf(key)), attempts: await store.attempts(keyOf(key)) };
}
