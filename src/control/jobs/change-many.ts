import type { BulkActor } from './bulk-actor.ts';
import { requeueWithDescendants } from './requeue.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { DoneBy } from '../../core/contracts/audit-queries.ts';
import type { Conditional } from '../../core/contracts/bulk-changes.ts';
import type { JobFilter } from '../../core/contracts/queries/job-filter.ts';
import type { FinishedState } from '../../core/job/states.ts';
import {
  isBack,
  isCancelled,
  emitCancelled,
  emitResurrected,
  emitRetried,
  type EventEmitter,
} from '../../core/events/emit-job-events.ts';
import type { Store } from '../../core/contracts/store.ts';

/** Changes those of the jobs that can be changed and still match the filter. */
export type ChangeMany = (
  keys: readonly JobKey[],
  onlyIf: JobFilter,
) => Promise<{
  readonly affected: number;
  /** The unchanged jobs that a change to other jobs, such as their parents, may still unblock. */
  readonly unchanged: readonly JobKey[];
}>;

export function cancelMany(
  store: Store,
  events: EventEmitter,
  how: { readonly reason?: string },
  doer: BulkActor,
): ChangeMany {
  return changeMany(doer, {
    apply: (keys, by) => store.cancelAll(keys, { ...how, ...by }),
    isChanged: isCancelled,
    tell: (key, answer, { actor }) => emitCancelled(events, key, answer, { ...how, actor }),
  });
}

/** Deletes finished jobs, except parents of awaiting jobs and jobs that another transaction has locked. */
export function purgeMany(store: Store, states: readonly FinishedState[], doer: BulkActor): ChangeMany {
  return async (keys, onlyIf) => ({
    affected: await store.purge(keys, states, { ...(await doer()), onlyIf }),
    unchanged: [],
  });
}

export function retryMany(store: Store, events: EventEmitter, doer: BulkActor): ChangeMany {
  return changeMany(doer, {
    apply: (keys, by) => store.retryAll(keys, by),
    isChanged: isBack,
    tell: (key, answer, by) => emitRetried(events, key, answer, by),
  });
}

export function resurrectMany(store: Store, events: EventEmitter, doer: BulkActor): ChangeMany {
  return changeMany(doer, {
    apply: (keys, by) => store.resurrectAll(keys, by),
    isChanged: isBack,
    tell: (key, answer, by) => emitResurrected(events, key, answer, by),
  });
}

/**
 * Requeues jobs with the descendants that were cancelled because of them, one job at a time. Jobs without such children
 * are requeued in one batch.
 */
export function returnFamilies(
  store: Store,
  events: EventEmitter,
  budget: 'rest' | 'fresh',
  doer: BulkActor,
): ChangeMany {
  const returnTogether = (budget === 'rest' ? retryMany : resurrectMany)(store, events, doer);
  const returned = new Set<string>();
  const nameOf = ({ scope, id }: JobKey) => JSON.stringify([scope, id]);
  const isLeft = (key: JobKey) => !returned.has(nameOf(key));

  return async (keys, onlyIf) => {
    const how = { budget, ...(await doer()), onlyIf };
    const childless: JobKey[] = [];
    const left = keys.filter(isLeft);
    const areParents = await store.areParents(left);
    for (const [index, key] of left.entries()) {
      if (!areParents[index] || (await store.cancelledChildren(key)) === 0) {
        childless.push(key);
      } else {
        const { answer, children } = await requeueWithDescendants(store, events, key, how);
        [...(isBack(answer) ? [key] : []), ...children].forEach(each => returned.add(nameOf(each)));
      }
    }

    // A job listed before its parent may have been requeued with that parent.
    const alone = childless.filter(isLeft);
    if (alone.length > 0) {
      const unchanged = new Set((await returnTogether(alone, onlyIf)).unchanged);
      alone.filter(key => !unchanged.has(key)).forEach(key => returned.add(nameOf(key)));
    }
    const unchanged = keys.filter(isLeft);

    return { affected: keys.length - unchanged.length, unchanged };
  };
}

interface Change<Answer> {
  readonly apply: (keys: readonly JobKey[], by: DoneBy & Conditional) => Promise<readonly Answer[]>;
  readonly isChanged: (answer: Answer) => boolean;
  readonly tell: (key: JobKey, answer: Answer, by: DoneBy) => void;
}

function changeMany<Answer>(doer: BulkActor, { apply, isChanged, tell }: Change<Answer>): ChangeMany {
  return async (keys, onlyIf) => {
    const by = { ...(await doer()), onlyIf };
    const answers = await apply(keys, by);
    const unchanged: JobKey[] = [];

    for (const [index, key] of keys.entries()) {
      const answer = answers[index]!;
      tell(key, answer, by);
      if (!isChanged(answer)) {
        unchanged.push(key);
      }
    }

    return { affected: keys.length - unchanged.length, unchanged };
  };
}
