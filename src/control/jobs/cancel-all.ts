import type { BulkAnswer, BulkOptions } from './bulk-options.ts';
import { bulk, knownBulkOptions } from './bulk.ts';
import { bulkActor } from './bulk-actor.ts';
import { cancelMany } from './change-many.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import type { JobFilter } from '../../core/contracts/job-queries.ts';
import { checkedReason } from '../../core/job/option-checks.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { activeStates } from '../../core/job/states.ts';
import type { ControlStores } from '../with-stores.ts';

/** Cancels matching jobs that haven't finished and have no cancel request yet. */
export async function cancelAll(
  { jobs, events }: Pick<ControlStores, 'jobs' | 'events'>,
  filter: JobFilter,
  options: BulkOptions & { readonly reason?: string },
): Promise<BulkAnswer> {
  const { reason, ...bulkOptions } = checkKnown(options, [...knownBulkOptions, 'reason']);
  const getActor = bulkActor(jobs, 'cancel', filter, options);
  const cancel = cancelMany(jobs, events, { reason: checkedReason(reason) }, getActor);
  const active = { ...filter, states: activeStates.filter(state => filter.states?.includes(state) ?? true) };

  return bulk(jobs, active, bulkOptions, cancel, isNotCancelled);
}

function isNotCancelled({ cancelRequestedAt }: JobSnapshot): boolean {
  return cancelRequestedAt === null;
}
