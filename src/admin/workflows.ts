import { describeKey, InvalidOptionError, shown } from '../core/basics/errors.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import type { CancelAnswer } from '../core/contracts/operator-actions.ts';
import type { Signal } from '../core/contracts/step-store.ts';
import { callingAttempt } from '../core/job/calling-attempt.ts';
import type { AnyDefinition } from '../core/job/definition.ts';
import { asOption, checkedId, checkedReason } from '../core/job/option-checks.ts';
import { freeRoundOf, roundName, type FreeRound } from '../core/job/signal-rounds.ts';
import { SignalRefusedError } from '../core/job/signal-refused.ts';
import { checkedStepName, listedName, type SignalAnswer } from '../core/job/steps.ts';
import { nextRound, timeLimited } from '../core/internal-api/keys.ts';
import { batchOwners } from '../core/rules/workflow-members.ts';
import { doneBy, type ActorOption } from './actor.ts';
import { cancelAll } from './jobs/bulk.ts';
import type { JobControl } from './jobs/job-control.ts';
import { checkedSignal, sendNextRound, sendSignal, signalValueText } from './steps.ts';
import type { ControlStores, WithStores } from './with-stores.ts';

/** An operator's repairs of a workflow. */
export interface WorkflowControl {
  /**
   * Cancels a job, the members of its batches, the members of theirs, and so on. It also does so below jobs that have
   * finished. It isn't atomic; repeat it after an error. An `onCancel` job waits for the cancelled members that are still
   * running, for up to five minutes. If that job makes this call itself, the call waits, and throws if `job.signal` fires.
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
   * @throws SignalRefusedError; InvalidOptionError for an invalid name or value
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
      const result = await withStores('cancelWorkflow()', stores => {
        // `cancel()` validates these too, but only after the mark is written.
        const { reason, ...by } = checkKnown(options, ['actor', 'reason']);
        checkedReason(reason);
        doneBy(by);

        const key = { scope, id: asOption('id', id, checkedId) };
        return cancelWorkflow(stores, key, () => control.cancel(id, options), options);
      });
      await callingAttempt.get()?.waitForMembers?.();

      return result;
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
        if (job === null) throw new SignalRefusedError({ scope, id }, name, 'not_found');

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

/** After an error, the job keeps its mark (`StepStore.markCancellingMembers`), so that the cancel jobs finish the work. */
async function cancelWorkflow(
  stores: ControlStores,
  key: JobKey,
  cancel: () => Promise<CancelAnswer>,
  options: ActorOption,
) {
  const { jobs } = stores;
  const { scope } = key;
  const all = { ...options, limit: 'all' } as const;
  const mark = (isMarked: boolean) => jobs.steps.markCancellingMembers(key, isMarked);

  let isMarked = await mark(true);
  const job = await cancel();
  let descendants = 0;
  for await (const batchOf of batchOwners(jobs, key, timeLimited in options)) {
    // The job may have staged its first batch just before its cancel.
    if (batchOf === key.id) isMarked ||= await mark(true);
    descendants += (await cancelAll(stores, { scope, batchOf }, all)).affected;
  }
  if (isMarked) await mark(false);

  return Object.freeze({ job, descendants });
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
