import type { JobKey } from '../../core/basics/job-key.ts';
import type { Micros } from '../../core/basics/clock.ts';
import type { FamilyAnswer } from '../../core/contracts/operator-actions.ts';
import { isRequeued } from '../../core/events/event-stream.ts';
import {
  needsRootRequeued,
  requeue,
  requeueDescendant,
  type RequeueOptions,
} from '../../core/transitions/operator-actions.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { applyAction } from './apply-transition.ts';

/**
 * Requeues a job and the descendants that were cancelled because of it. Requeuing a child is tried each time one of its
 * parents is requeued.
 */
export function requeueWithDescendants(
  database: MemoryDatabase,
  key: JobKey,
  options: RequeueOptions,
  now: Micros,
): FamilyAnswer {
  const answer = applyAction(database, key, requeue({ ...options, children: true }), now);
  if (needsRootRequeued(options) && !isRequeued(answer)) {
    return { answer, children: [] };
  }

  const action = requeueDescendant(options);
  const children: Array<FamilyAnswer['children'][number]> = [];
  const parents = [key];
  // An array iterator also visits elements that are appended during the loop.
  for (const parent of parents) {
    for (const { scope, id } of database.jobs.childrenOf(parent)) {
      const state = applyAction(database, { scope, id }, action, now);
      if (isRequeued(state)) {
        parents.push({ scope, id });
        children.push({ scope, id, state });
      }
    }
  }

  return { answer, children };
}
