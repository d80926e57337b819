import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import type { ArmedSnooze, Signal, StepStore, StoresSteps } from '../../../src/core/contracts/step-store.ts';
import type { Checkpoint } from '../../../src/core/job/steps.ts';
import type { SubmissionGiven, TestJobs } from '../../support/builders.ts';
import { aRunningJob, snoozed } from './given.ts';

export const deadline = Date.UTC(2031, 0) * 1000;
export const approval: Signal = { definition: 'mail.send', checkedBy: '1', name: 'approved', value: 'true' };
export const openWait = aStep({ name: 'approved', kind: 'signal', state: 'open', value: null, deadline });

export function stepsOf({ store }: { readonly store: object }): StepStore {
  return (store as StoresSteps).steps;
}

export function aStep(given: Partial<Checkpoint> = {}): Checkpoint {
  return { name: 'charge', kind: 'step', state: 'done', value: '1', deadline: null, total: 0, batchId: null, ...given };
}

export function armedSnooze(attempt: Attempt): ArmedSnooze {
  return { ...snoozed(attempt, { nextRunAt: deadline }), keepsDueTime: true } as ArmedSnooze;
}

/** A running job that is about to suspend until it gets the `approval`. */
export async function anArmedJob(on: TestJobs, given: SubmissionGiven = {}): Promise<Attempt> {
  const attempt = await aRunningJob(on, given);
  await stepsOf(on).checkpoint(attempt, openWait);
  await stepsOf(on).arm(attempt, deadline);

  return attempt;
}

export async function aWaitingJob(on: TestJobs, given: SubmissionGiven = {}): Promise<Attempt> {
  const attempt = await anArmedJob(on, given);
  await on.store.settle([armedSnooze(attempt)]);

  return attempt;
}

/** Stores the step `charge`, and the batch `labels` with these members. */
export async function addSteps(
  on: { readonly store: object },
  attempt: Attempt,
  members: readonly string[],
): Promise<void> {
  const batchId = `batch ${attempt.token}`;
  await stepsOf(on).checkpoint(attempt, aStep());
  await stepsOf(on).batches.addMembers(attempt.scope, batchId, members);
  await stepsOf(on).checkpoint(attempt, aStep({ name: 'labels', kind: 'batch', total: members.length, batchId }));
}

/** The stored steps as `job/name`, and the members of batches, whether or not their jobs exist. */
export async function stepRows({ orm }: Pick<TestJobs, 'orm'>): Promise<{ steps: string[]; members: string[] }> {
  const texts = async (sql: string) => (await orm.em.fork().execute(sql)).map(row => row.text as string).sort();

  return {
    steps: (await orm.em.fork().execute('select job_id, name from durable_job_step'))
      .map(row => `${row.job_id}/${row.name}`)
      .sort(),
    members: await texts(`select parent_id as text from durable_job_dependency where job_id like 'batch %'`),
  };
}
