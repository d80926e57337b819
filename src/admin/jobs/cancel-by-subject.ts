import { cancelledByCaller } from '../../core/job/calling-attempt.ts';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import { refuseUnset } from '../../core/basics/refuse-unset.ts';
import type { StoreCancelAnswer } from '../../core/contracts/operator-actions.ts';
import { emitCancelled } from '../../core/events/event-stream.ts';
import { checkedReason, checkedText } from '../../core/job/option-checks.ts';
import { cancellableStates } from '../../core/job/states.ts';
import { afterCancel } from '../../core/workflows/cancel-members.ts';
import { doneBy, type ActorOption } from '../actor.ts';
import type { ControlStores } from '../with-stores.ts';
import { checkedFilter } from './job-filter.ts';

/** The options of `cancelBySubject()`. */
export interface CancelBySubjectOptions extends ActorOption {
  /** Cancels only the jobs with one of these names, or a name in its `from`. An empty array matches no job. @default all */
  readonly names?: readonly string[];
  /** Free text, up to 1 KiB as UTF-8. */
  readonly reason?: string;
}

/** The result of `cancelBySubject()`. */
export interface CancelBySubjectResult {
  /** How many jobs the call has kept from starting. */
  readonly cancelled: number;
  /** How many jobs are running and are asked to stop, by this call or an earlier one. */
  readonly requested: number;
  /** How many failed or interrupted jobs the call has cancelled. Their work may have been done. */
  readonly withdrawn: number;
}

/** Bounds the rows that one transaction locks. */
const maxJobs = 1000;

export async function cancelBySubject(
  stores: Pick<ControlStores, 'jobs' | 'events' | 'logger'>,
  scope: string,
  subject: string,
  options: CancelBySubjectOptions,
): Promise<CancelBySubjectResult> {
  const { jobs, events } = stores;
  const { names, reason, actor } = refuseUnset(checkKnown(options, ['names', 'reason', 'actor']), ['names']);
  const filter = { scope, subject: checkedText('subject', subject), names, states: cancellableStates };
  const how = {
    reason: checkedReason(reason),
    ...doneBy({ actor }),
    onlyIf: checkedFilter(filter),
    ...cancelledByCaller(),
  };
  // A cancel request for the calling job would stop it, and roll back its transaction with the other cancellations.
  const own = how.canceller;

  const ids = await jobs.idsOfSubject({ ...filter, ...how.onlyIf }, maxJobs + 1);
  if (ids.length > maxJobs) {
    throw new InvalidOptionError('subject', 'have at most 1,000 jobs to cancel', subject, {
      advice: "Nothing was cancelled. Use `cancelAll({ subject }, { limit: 'all' })` outside a transaction.",
    });
  }

  const keys = ids.filter(id => own?.scope !== scope || own.id !== id).map(id => ({ scope, id }));
  const answers = await jobs.cancelAtomically(keys, how);
  keys.forEach((key, index) => emitCancelled(events, key, answers[index]!, how));
  await afterCancel(stores, keys, how);

  const count = (answer: StoreCancelAnswer) => answers.filter(each => each === answer).length;
  return Object.freeze({ cancelled: count('cancelled'), requested: count('requested'), withdrawn: count('withdrawn') });
}
