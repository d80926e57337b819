import type { JobKey } from '../../core/basics/job-key.ts';
import type { Conditional, FamilyAnswer, FamilyReturn } from '../../core/contracts/bulk-changes.ts';
import { isBack } from '../../core/events/emit-job-events.ts';
import type { Micros } from '../../core/basics/time.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredJob } from '../tables/stored-job.ts';
import { matcherOf } from './matcher-of.ts';
import { returnJob } from './retry-job.ts';
import { withoutWait } from './resolve-jobs.ts';

/** Brings back a job, and what was cancelled because of it. A child is looked at again whenever a parent of its has come back. */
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
  // A repair or a condition is about this job: if the job isn't written, its children stay as they are.
  if (('repair' in how || how.onlyIf !== undefined) && !isBack(answer)) {
    return { answer, children: [] };
  }

  const ofChildren = { budget: how.budget, actor: how.actor, callId: how.callId, children: true };
  const children: Array<FamilyAnswer['children'][number]> = [];
  const returned: JobKey[] = [job];
  // A loop over a list comes to what was added meanwhile, too.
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

/** What a person has cancelled has another reason. */
export function isCancelledWithParent({ state, failureReason }: StoredJob): boolean {
  return state === 'cancelled' && failureReason === 'cancelled_by_parent';
}
