import type { JobKey } from '../basics/job-key.ts';
import type { ListPosition } from '../contracts/job-queries.ts';
import type { Store } from '../contracts/store.ts';
import type { JobSnapshot } from '../job/snapshot.ts';
import type { Checkpoint } from '../job/steps.ts';
import { nextTurn } from '../loops/waiting.ts';

const pageSize = 250;

/** Whether any member of a workflow is cancelled or stopping, also below members that have succeeded. */
export async function hasLostMembers(store: Store, root: JobKey, batches: readonly Checkpoint[]): Promise<boolean> {
  const { scope } = root;
  // Unlike a list, the counts include the deleted members.
  for (const batch of batches) {
    if ((await store.steps.batches.count(scope, batch)).cancelled > 0) return true;
  }

  const owners = new Set([root.id]);
  for (const batchOf of owners) {
    for (let after: ListPosition | null | undefined = null; after !== undefined; await nextTurn()) {
      const page = await store.list({ scope, batchOf }, { after, limit: pageSize });
      const members = page.map(({ job }) => job);
      if (members.some(isLost)) return true;

      const succeeded = members.filter(({ state }) => state === 'succeeded').map(({ id }) => id);
      (await store.steps.batches.ownersAmong(scope, succeeded)).forEach(id => owners.add(id));
      after = page[pageSize - 1]?.position;
    }
  }
  return false;
}

export function isLost({ state, cancelRequestedAt }: JobSnapshot): boolean {
  return state === 'cancelled' || (state === 'running' && cancelRequestedAt !== null);
}
