import { describeKey, InvalidOptionError, shown } from '../core/basics/errors.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import type { ListedJob } from '../core/contracts/job-queries.ts';
import type { CancelAnswer } from '../core/contracts/operator-actions.ts';
import type { Signal } from '../core/contracts/step-store.ts';
import type { AnyDefinition } from '../core/job/definition.ts';
import { freeRoundOf, roundName, type FreeRound } from '../core/job/signal-rounds.ts';
import { checkedStepName, listedName, type SignalAnswer } from '../core/job/steps.ts';
import { nextRound } from '../core/input/next-round.ts';
import { timeLimited } from '../core/input/time-limited.ts';
import { doneBy, type ActorOption } from './actor.ts';
import { cancelAll } from './jobs/bulk.ts';
import type { JobControl } from './jobs/job-control.ts';
import { checkedSignal, sendNextRound, sendSignal, signalValueText } from './steps.ts';
import type { ControlStores, WithStores } from './with-stores.ts';

const membersPerPage = 200;

/** An operator's repairs of a workflow. */
export interface WorkflowControl {
  /**
   * Cancels a job, the members of its batches, the members of theirs, and so on. It also does so below jobs that have
   * finished. It isn't atomic; repeat it after an error.
   *
   * @returns `job`: what `cancel()` returns for the job itself. `descendants`: how many others were cancelled, or asked to stop
   */
  cancelWorkflow(
    id: string,
    options?: ActorOption & { readonly reason?: string },
  ): Promise<{ readonly job: CancelAnswer; readonly descendants: number }>;

  /**
   * Like `signal()`, but audited if it has an `actor`. Without `definition`, the job must be waiting for this signal,
   * and validates the value itself: if the schema rejects it, the job logs `signal_rejected` and keeps waiting.
   * Of a repeated signal it sends one exact round, named as in `steps()`, so it stays safe to repeat.
   *
   * @throws InvalidOptionError for an invalid name or value
   */
  sendSignal(
    id: string,
    name: string,
    options?: ActorOption & { readonly value?: unknown; readonly definition?: AnyDefinition | undefined },
  ): Promise<SignalAnswer>;
}

export function workflowControlOf(control: JobControl, withStores: WithStores): WorkflowControl {
  const { scope } = control;

  return {
    cancelWorkflow: async (id, options = {}) => {
      const job = await control.cancel(id, checkKnown(options, ['actor', 'reason']));
      const descendants = await withStores('cancelWorkflow()', stores =>
        cancelDescendants(stores, { scope, id }, options),
      );

      return Object.freeze({ job, descendants });
    },
    sendSignal: (id, name, options = {}) => {
      return withStores('sendSignal()', async ({ jobs, events }) => {
        const { value = null, definition, ...by } = checkKnown(options, ['actor', 'value', 'definition']);
        const signal = {
          ...doneBy(by),
          ...(definition !== undefined
            ? checkedSignal(definition, name, value)
            : { name: checkedStepName('name', name), value: signalValueText(name, value, true) }),
        };
        const job = await control.get(id);
        if (job === null) return 'not_found';

        const addressed: Signal = { definition: job.name, ...signal };
        if (nextRound in options && name === listedName(name) && (await freeRound(jobs, job, name)).repeats) {
          return sendNextRound(jobs.steps, events, { scope, id }, addressed);
        }
        if (!definition || (addressed.isRepeated && (await leavesGap(jobs, job, name)))) {
          await refuseUnawaited(jobs, job, name);
        }
        return sendSignal(jobs.steps, events, { scope, id }, addressed);
      });
    },
  };
}

/**
 * Works from the top down. A cancel request refuses the checkpoints that add members, so once an owner is cancelled, its
 * batches are complete.
 */
async function cancelDescendants(stores: ControlStores, { scope, id }: JobKey, options: ActorOption): Promise<number> {
  const { batches } = stores.jobs.steps;
  const owners = new Set(await batches.ownersAmong(scope, [id]));
  const all = { ...options, limit: 'all' } as const;
  const hasTimeout = timeLimited in options;
  let cancelled = 0;

  for (const batchOf of owners) {
    cancelled += (await cancelAll(stores, { scope, batchOf }, all)).affected;

    let page: ListedJob[] = [];
    do {
      const after = page.at(-1)?.position ?? null;
      page = await stores.jobs.list({ scope, batchOf }, { after, limit: membersPerPage, hasTimeout });
      const started = page.filter(({ job }) => job.attemptCount > 0).map(({ job }) => job.id);
      (await batches.ownersAmong(scope, started)).forEach(owner => owners.add(owner));
    } while (page.length === membersPerPage);
  }

  return cancelled;
}

async function freeRound({ steps }: ControlStores['jobs'], job: JobKey, name: string): Promise<FreeRound> {
  return freeRoundOf(name, await steps.rounds(job, name));
}

/** Whether a new row with this name would be any other than the free round. Later values could overtake it. */
async function leavesGap(store: ControlStores['jobs'], job: JobKey, name: string): Promise<boolean> {
  const { round, isNumberedByHand } = await freeRound(store, job, listedName(name));
  return name !== roundName(listedName(name), round, isNumberedByHand);
}

/** Without the definition, only a stored wait shows that the name is right. */
async function refuseUnawaited({ steps }: ControlStores['jobs'], job: JobKey, name: string): Promise<void> {
  const [step] = await steps.history(job, name);
  if (step?.kind !== 'signal') {
    const message = `Job ${describeKey(job)} isn't waiting for the signal ${shown(name)}. Its steps show what it waits for.`;
    throw new InvalidOptionError('name', 'be a signal that the job waits for', name, { message });
  }
}
