import type { JobKey } from '../../core/basics/job-key.ts';
import type { Conditional, FamilyAnswer, FamilyReturn } from '../../core/contracts/bulk-changes.ts';
import { isBack } from '../../core/events/emit-job-events.ts';
import type { Micros } from '../../core/basics/time.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredJob } from '../tables/stored-job.ts';
import { matcherOf } from './matcher-of.ts';
import { returnJob } from './retry-job.ts';
import { withoutWait } from './resolve-jobs.ts';

/**
 * Requeues a job and the descendants that were cancelled because of it. A child is re-evaluated each time one of its
 * parents is requeued.
 */
export function returnFamily(
  database: MemoryDatabase,
  key: JobKey,
  how: FamilyReturn & Conditional,
  now: Micros,
): FamilyAnswer {
  const job = database.jobs.get(key);
  if (job === undefined || !matcherOf(how.onlyIf ?? {})(job)) {
    return { answer: 'not_found', children: [] };
  }

  const answer = returnJob(database, job, { ...how, children: true }, now);
  // With a repair or an `onlyIf` condition, the children stay unchanged unless this job was requeued.
  if (('repair' in how || how.onlyIf !== undefined) && !isBack(answer)) {
    return { answer, children: [] };
  }

  const ofChildren = { budget: how.budget, actor: how.actor, callId: how.callId, children: true };
  const children: Array<FamilyAnswer['children'][number]> = [];
  const returned: JobKey[] = [job];
  // An array iterator also visits elements that are appended during the loop.
  for (const parent of returned) {
    for (const child of database.jobs.childrenOf(parent).filter(isCancelledWithParent)) {
      const { nextRunAt, retryUntil } = withoutWait(child, now);
      const state = returnJob(database, { ...child, retryUntil }, ofChildren, now, nextRunAt);

      if (isBack(state)) {
        returned.push(child);
        children.push({ scope: child.scope, id: child.id, state });
      }
    }
  }

  return { answer, children };
}

/** Excludes jobs that were cancelled explicitly, which have a different failure reason. */
export function isCancelledWithParent({ state, failureReason }: StoredJob): boolean {
  return state === 'cancelled' && failureReason === 'cancelled_by_parent';
}
