import type { JobKey } from '../basics/job-key.ts';
import type { ListPosition } from '../contracts/job-queries.ts';
import type { Store } from '../contracts/store.ts';
import { permanentStepError, type StepError } from '../job/steps.ts';
import { nextTurn } from '../loops/waiting.ts';

const pageSize = 250;

/**
 * Refuses to continue a workflow without the members that were cancelled with it. They don't return with it, because
 * only an operator knows whether those that had begun may run again, and when the delayed ones should.
 */
export async function lostMembersRefusal(store: Store, { scope, id: rootId }: JobKey): Promise<StepError | undefined> {
  const owners = new Set([rootId]);

  for (const batchOf of owners) {
    for (let after: ListPosition | null | undefined = null; after !== undefined; await nextTurn()) {
      const page = await store.list({ scope, batchOf }, { after, limit: pageSize });
      const members = page.map(({ job }) => job);
      if (members.some(job => job.failureReason === 'cancelled_by_parent' && job.cancelRequestedAt)) {
        return refusal(batchOf);
      }

      // Any other member with batches makes this check itself.
      const succeeded = members.filter(({ state }) => state === 'succeeded').map(({ id }) => id);
      (await store.steps.batches.ownersAmong(scope, succeeded)).forEach(id => owners.add(id));
      after = page[pageSize - 1]?.position;
    }
  }

  return undefined;
}

function refusal(owner: string): StepError {
  return permanentStepError(
    '',
    `The workflow can't continue, because the batch members of job "${owner}" were cancelled with it. Submit a new ` +
      'job. Or resurrect the members that should run (`batchOf`, `includeCancelled`), cancel the others by id, and ' +
      'then resurrect the workflow.',
  );
}
