import type { JobKey } from '../basics/job-key.ts';
import type { ListPosition } from '../contracts/job-queries.ts';
import type { Store } from '../contracts/store.ts';
import { emitResurrected, type EventEmitter } from '../events/event-stream.ts';
import { nextTurn } from '../loops/waiting.ts';

interface Stores {
  readonly store: Store;
  readonly events: EventEmitter;
}

const pageSize = 250;

/**
 * Requeues the members that were cancelled with a workflow, which has been retried since. Each of its attempts does
 * that before the handler, so it follows any kind of retry, a crash, and a cancel that was still under way. A member
 * with batches brings back its own members, unless it has succeeded.
 *
 * @returns false if some are still stopping, and can't be requeued yet
 */
export async function returnMembers(stores: Stores, { scope, id: rootId }: JobKey): Promise<boolean> {
  const { store } = stores;
  const owners = new Set([rootId]);
  const blocked: JobKey[] = [];

  for (const batchOf of owners) {
    for (let after: ListPosition | null | undefined = null; after !== undefined; await nextTurn()) {
      const page = await store.list({ scope, batchOf }, { after, limit: pageSize, isOldestFirst: true });
      const members = page.map(({ job }) => job);
      const cancelled = members.filter(job => job.failureReason === 'cancelled_by_parent' && job.cancelRequestedAt);
      if (cancelled.some(({ state }) => state === 'running')) return false;

      blocked.push(
        ...(await requeue(
          stores,
          cancelled.map(({ id }) => ({ scope, id })),
        )),
      );
      const succeeded = members.filter(({ state }) => state === 'succeeded').map(({ id }) => id);
      (await store.steps.batches.ownersAmong(scope, succeeded)).forEach(id => owners.add(id));
      after = page[pageSize - 1]?.position;
    }
  }
  // A later page may have had their parents.
  while (blocked.length > 0) await requeue(stores, blocked.splice(0, pageSize));

  return true;
}

/** Requeues members with their children. @returns those that stay cancelled */
async function requeue({ store, events }: Stores, keys: readonly JobKey[]): Promise<JobKey[]> {
  if (keys.length === 0) return [];

  const areParents = await store.areParents(keys);
  const answers = await store.resurrectAll(keys, { onlyIf: { reasons: ['cancelled_by_parent'] } });
  for (const [index, key] of keys.entries()) {
    emitResurrected(events, key, answers[index]!, {});
    if (answers[index] !== null && areParents[index]) {
      const { children } = await store.returnFamily(key, { budget: 'fresh' });
      children.forEach(child => emitResurrected(events, child, child.state, {}));
    }
  }

  return keys.filter((_, index) => answers[index] === null);
}
