import { describeKey, InvalidOptionError, shown } from '../core/basics/errors.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import type { CancelAnswer } from '../core/contracts/operator-actions.ts';
import type { Signal } from '../core/contracts/step-store.ts';
import { cancelAndEmit } from '../core/events/event-stream.ts';
import { callingAttempt, cancelledByCaller } from '../core/job/calling-attempt.ts';
import { isCancellation } from '../core/job/cancel-job.ts';
import type { AnyDefinition } from '../core/job/definition.ts';
import { asOption, checkedId, checkedReason } from '../core/job/option-checks.ts';
import { freeRoundOf, roundName, type FreeRound } from '../core/job/signal-rounds.ts';
import { SignalRefusedError } from '../core/job/signal-refused.ts';
import { checkedStepName, listedName, type SignalAnswer } from '../core/job/steps.ts';
import { nextRound } from '../core/internal-api/keys.ts';
import { cancelMembers, type MemberCancel } from '../core/workflows/cancel-members.ts';
import { doneBy, type ActorOption } from './actor.ts';
import type { JobControl } from './jobs/job-control.ts';
import { checkedSignal, sendNextRound, sendSignal, signalValueText } from './steps.ts';
import type { ControlStores, WithStores } from './with-stores.ts';

/** An operator's repairs of a workflow. */
export interface WorkflowControl {
  /**
   * Like `cancel()`, but also cancels the batch members of a job that has succeeded, and counts them. That isn't atomic;
   * repeat the call after an error. In a failure job, it leaves the failed job as it is, waits until the running members
   * have ended, and throws if `job.signal` fires. To have `onCancel` undo the failed job instead, call `cancel()`.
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
    cancelWorkflow: (id, options = {}) => {
      return withStores('cancelWorkflow()', async stores => {
        const { reason, ...by } = checkKnown(options, ['actor', 'reason']);
        const key = { scope, id: asOption('id', id, checkedId) };

        return cancelWorkflow(stores, key, { reason: checkedReason(reason), ...doneBy(by), ...cancelledByCaller() });
      });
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

async function cancelWorkflow(stores: ControlStores, key: JobKey, how: MemberCancel) {
  const caller = callingAttempt.get();
  const failure = caller?.attempt.scope === key.scope ? caller.attempt.failure : undefined;
  // Its own failure job compensates next, so a cancel job would undo it twice.
  const isOwn = failure?.id === key.id && !isCancellation(failure);
  const staysFailed = isOwn && Boolean((await stores.jobs.get(key))?.finishedAt);
  if (staysFailed) await stores.jobs.steps.batches.recordCancel(key);

  const job = staysFailed ? 'finished' : await cancelAndEmit(stores.jobs, stores.events, key, how);
  const { changed, status } = await cancelMembers(stores, key, how);
  if (status !== 'ended') {
    await caller?.waitForMembers?.(async () => (await cancelMembers(stores, key, how)).status === 'ended');
  }

  return Object.freeze({ job, descendants: changed });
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
