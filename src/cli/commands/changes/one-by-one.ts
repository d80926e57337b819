import type { BulkAnswer, BulkOptions, JobFilter, Jobs, ScopedJobs } from '../../../index.ts';

const pageSize = 200;

/** Emulates a bulk call for an action that has none, newest job first. Jobs that can't be changed are skipped. */
export async function oneByOne(
  jobs: Jobs,
  filter: JobFilter,
  { limit, preview = false, onProgress }: BulkOptions,
  change: (jobs: ScopedJobs<never>, id: string) => Promise<boolean>,
): Promise<BulkAnswer> {
  const most = limit === 'all' ? Infinity : limit;
  const soFar = { matched: 0, affected: 0 };
  let cursor: string | null | undefined;
  while (cursor !== null && soFar.affected < most) {
    const page = await jobs.admin.list(filter, { limit: pageSize, ...(cursor !== undefined && { cursor }) });
    for (const { scope, id } of page.jobs.slice(0, most - soFar.affected)) {
      soFar.matched++;
      soFar.affected += preview || (await change(jobs.scope(scope) as ScopedJobs<never>, id)) ? 1 : 0;
    }
    onProgress?.({ ...soFar });
    cursor = page.next;
  }

  return soFar;
}
