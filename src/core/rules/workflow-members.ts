import type { JobKey } from '../basics/job-key.ts';
import type { JobFilter, ListedJob } from '../contracts/job-queries.ts';
import type { Store } from '../contracts/store.ts';
import type { JobSnapshot } from '../job/snapshot.ts';

type MemberStore = Pick<Store, 'list' | 'steps'>;

const membersPerPage = 200;

/**
 * Yields the ids of a job and of its descendants that have a batch, from the top down. It looks below an owner only after
 * the caller has dealt with that owner's members. A cancel request refuses the checkpoints that add members, so the
 * batches of those that the caller has cancelled are complete.
 */
export async function* batchOwners(store: MemberStore, { scope, id }: JobKey, hasTimeout = false) {
  const { batches } = store.steps;
  const owners = new Set(await batches.ownersAmong(scope, [id]));

  for (const batchOf of owners) {
    yield batchOf;
    for await (const members of pagesOf(store, { scope, batchOf }, hasTimeout)) {
      const started = members.filter(job => job.attemptCount > 0).map(job => job.id);
      (await batches.ownersAmong(scope, started)).forEach(owner => owners.add(owner));
    }
  }
}

export async function* pagesOf(
  store: MemberStore,
  filter: JobFilter,
  hasTimeout = false,
): AsyncGenerator<JobSnapshot[]> {
  let page: ListedJob[] = [];
  do {
    page = await store.list(filter, { after: page.at(-1)?.position ?? null, limit: membersPerPage, hasTimeout });
    yield page.map(({ job }) => job);
  } while (page.length === membersPerPage);
}
