import { SchemaMissingError } from '../../core/basics/errors.ts';
import { dateOf, type Micros } from '../../core/basics/clock.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import type { StepKind, StoredStep } from '../../core/job/steps.ts';
import type { ControlStores } from '../with-stores.ts';

type Stores = Pick<ControlStores, 'jobs' | 'checkSchema'>;

/** The wait in which a job is suspended. */
export interface AwaitedStep {
  readonly name: string;
  readonly kind: Extract<StepKind, 'sleep' | 'signal' | 'batch'>;
  /** When the wait ends at the latest. */
  readonly deadline: Date;
}

/** Returns the wait of a job that is due later; undefined if it is only delayed or snoozed. */
export async function awaitedStepOf(stores: Stores, job: JobSnapshot, now: Micros): Promise<AwaitedStep | undefined> {
  const waits = (job.attemptCount === 0 ? [] : await historyOf(stores, job))
    .filter(({ state, deadline }) => state === 'open' && deadline !== null && deadline > now)
    .map(({ name, kind, deadline }) => ({ name, kind, deadline: dateOf(deadline!) }) as AwaitedStep);

  // Several waits are open if `redo` or a deployment has led the handler to another one.
  return waits.find(({ deadline }) => deadline.getTime() === job.nextRunAt.getTime()) ?? waits.at(-1);
}

/** An application without steps may lack their table, or the privilege to read it. */
async function historyOf({ jobs, checkSchema }: Stores, job: JobSnapshot): Promise<StoredStep[]> {
  try {
    return await jobs.steps.history(job);
  } catch (error) {
    if (error instanceof SchemaMissingError || (await checkSchema?.())?.includes('step')) return [];
    throw error;
  }
}
