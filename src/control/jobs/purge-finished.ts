import type { BulkAnswer, BulkOptions } from './bulk-options.ts';
import { bulk } from './bulk.ts';
import { bulkActor } from './bulk-actor.ts';
import { purgeMany } from './change-many.ts';
import type { JobFilter } from '../../core/contracts/job-queries.ts';
import type { JobsEvent } from '../../core/events/events.ts';
import { finishedStates } from '../../core/job/states.ts';
import type { ControlStores } from '../with-stores.ts';
import type { JobLister } from '../../core/contracts/store.ts';

interface PurgeParts extends Pick<ControlStores, 'jobs' | 'events'> {
  /** Lists the jobs to delete; `deadLetters.purge()` passes one that is restricted to an error group. @default jobs */
  readonly lister?: JobLister;
  /** The filter to record in the audit trail. @default the filter */
  readonly auditFilter?: object;
}

/** Deletes matching finished jobs. @param eventFor builds the event that is emitted if any were deleted */
export async function purgeFinished(
  { jobs, events, lister = jobs, auditFilter }: PurgeParts,
  filter: JobFilter,
  options: BulkOptions,
  eventFor: (done: { readonly actor: string | null; readonly purged: number }) => JobsEvent,
): Promise<BulkAnswer> {
  const states = finishedStates.filter(state => filter.states?.includes(state) ?? true);
  const getActor = bulkActor(jobs, 'purge', { ...(auditFilter ?? filter), states }, options);
  const answer = await bulk(lister, { ...filter, states }, options, purgeMany(jobs, states, getActor));
  if (answer.affected > 0 && !options.preview) {
    events.emit(eventFor({ actor: options.actor ?? null, purged: answer.affected }));
  }

  return answer;
}
