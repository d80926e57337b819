import type { JobKey } from '../../core/basics/job-key.ts';
import type { JobFamily } from '../../core/job/snapshot.ts';
import type { JobTable } from '../tables/job-table.ts';
import { snapshotOf } from '../tables/snapshots.ts';
import type { StoredJob } from '../tables/stored-job.ts';

/** Returns a job's dependency graph in breadth-first order, up to `limit` jobs. */
export function dependencyGraphOf(jobs: JobTable, key: JobKey, limit: number): JobFamily {
  const first = jobs.get(key);
  const members = new Set<StoredJob>(first === undefined ? [] : [first]);
  for (const member of members) {
    const parents = member.after.flatMap(id => jobs.get({ scope: key.scope, id }) ?? []);
    [...parents, ...jobs.childrenOf(member)].forEach(job => members.add(job));
  }
  const shown = [...members].slice(0, limit);
  const edges = shown.flatMap(({ id, after }) => {
    return after.filter(parent => shown.some(job => job.id === parent)).map(parentId => ({ parentId, childId: id }));
  });

  return { jobs: shown.map(snapshotOf), edges, isMore: members.size > limit };
}
