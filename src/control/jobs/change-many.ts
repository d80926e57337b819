import type { BulkActor } from './bulk-actor.ts';
import { requeueWithDescendants } from './requeue.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { DoneBy } from '../../core/contracts/audit-queries.ts';
import type { Conditional } from '../../core/contracts/operator-actions.ts';
import type { JobFilter } from '../../core/contracts/job-queries.ts';
import type { FinishedState } from '../../core/job/states.ts';
import {
  emitCancelled,
  emitResurrected,
  emitRetried,
  isCancelled,
  isRequeued,
  type EventEmitter,
} from '../../core/events/event-stream.ts';
import type { Store } from '../../core/contracts/store.ts';

/** Applies a bulk action to one batch: changes the jobs in `keys` that allow it and still match `onlyIf`. */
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
  getActor: BulkActor,
): ChangeMany {
  return changeMany(getActor, {
    apply: (keys, by) => store.cancelAll(keys, { ...how, ...by }),
    isChanged: isCancelled,
    emit: (key, answer, { actor }) => emitCancelled(events, key, answer, { ...how, actor }),
  });
}

/** Deletes finished jobs, except parents of awaiting jobs and jobs that another transaction has locked. */
export function purgeMany(store: Store, states: readonly FinishedState[], getActor: BulkActor): ChangeMany {
  return async (keys, onlyIf) => ({
    affected: await store.purge(keys, states, { ...(await getActor()), onlyIf }),
    unchanged: [],
  });
}

export function retryMany(store: Store, events: EventEmitter, getActor: BulkActor): ChangeMany {
  return changeMany(getActor, {
    apply: (keys, by) => store.retryAll(keys, by),
    isChanged: isRequeued,
    emit: (key, answer, by) => emitRetried(events, key, answer, by),
  });
}

export function resurrectMany(store: Store, events: EventEmitter, getActor: BulkActor): ChangeMany {
  return changeMany(getActor, {
    apply: (keys, by) => store.resurrectAll(keys, by),
    isChanged: isRequeued,
    emit: (key, answer, by) => emitResurrected(events, key, answer, by),
  });
}

/**
 * Requeues jobs with the descendants that were cancelled because of them, one job at a time. Jobs without such children
 * are requeued in one batch.
 *
 * @param budget `rest`: with their remaining attempts, as `retry()` does. `fresh`: with new ones, as `resurrect()` does
 */
export function requeueManyWithDescendants(
  store: Store,
  events: EventEmitter,
  budget: 'rest' | 'fresh',
  getActor: BulkActor,
): ChangeMany {
  const requeueBatch = (budget === 'rest' ? retryMany : resurrectMany)(store, events, getActor);
  const requeued = new Set<string>();
  const nameOf = ({ scope, id }: JobKey) => JSON.stringify([scope, id]);
  const isRemaining = (key: JobKey) => !requeued.has(nameOf(key));

  return async (keys, onlyIf) => {
    const how = { budget, ...(await getActor()), onlyIf };
    const childless: JobKey[] = [];
    const remaining = keys.filter(isRemaining);
    const areParents = await store.areParents(remaining);
    for (const [index, key] of remaining.entries()) {
      if (!areParents[index] || (await store.cancelledChildren(key)) === 0) {
        childless.push(key);
      } else {
        const { answer, children } = await requeueWithDescendants(store, events, key, how);
        [...(isRequeued(answer) ? [key] : []), ...children].forEach(each => requeued.add(nameOf(each)));
      }
    }

    // A job listed before its parent may have been requeued with that parent.
    const batch = childless.filter(isRemaining);
    if (batch.length > 0) {
      const unchanged = new Set((await requeueBatch(batch, onlyIf)).unchanged);
      batch.filter(key => !unchanged.has(key)).forEach(key => requeued.add(nameOf(key)));
    }
    const unchanged = keys.filter(isRemaining);

    return { affected: keys.length - unchanged.length, unchanged };
  };
}

interface Change<Answer> {
  readonly apply: (keys: readonly JobKey[], by: DoneBy & Conditional) => Promise<readonly Answer[]>;
  readonly isChanged: (answer: Answer) => boolean;
  readonly emit: (key: JobKey, answer: Answer, by: DoneBy) => void;
}

function changeMany<Answer>(getActor: BulkActor, { apply, isChanged, emit }: Change<Answer>): ChangeMany {
  return async (keys, onlyIf) => {
    const by = { ...(await getActor()), onlyIf };
    const answers = await apply(keys, by);
    const unchanged: JobKey[] = [];

    for (const [index, key] of keys.entries()) {
      const answer = answers[index]!;
      emit(key, answer, by);
      if (!isChanged(answer)) {
        unchanged.push(key);
      }
    }

    return { affected: keys.length - unchanged.length, unchanged };
  };
}
