import type { JobFamily, JobSnapshot } from '../../index.ts';

/** The job's failed or cancelled parents. The job can't run until they are retried. */
export function deadParents({ id }: JobSnapshot, { jobs, edges }: JobFamily): JobSnapshot[] {
  const parents = edges.filter(({ childId }) => childId === id).map(({ parentId }) => parentId);
  return jobs.filter(job => parents.includes(job.id) && (job.state === 'failed' || job.state === 'cancelled'));
}
