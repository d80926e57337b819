import type { JobOrder, JobPage, Jobs, JobSnapshot } from '../../index.ts';
import { listSelected, type Selection } from './failure-group.ts';

export type Matching = JobPage;

const pageSize = 200;
/**
 * Bounds the search time: gives up after this many `admin.list()` calls that hit their scan limit (10,000 jobs, or
 * 2,000 on SQLite) before filling a page.
 */
const maxSearches = 10;

/** Collects up to `limit` matching jobs into one page. */
export async function jobsMatching(jobs: Jobs, filter: Selection, order: JobOrder, limit: number): Promise<Matching> {
  const found: JobSnapshot[] = [];
  let page: JobPage | undefined;
  for (let searches = 0; searches < maxSearches && found.length < limit && page?.next !== null;) {
    const cursor = page?.next;
    page = await listSelected(jobs, filter, {
      limit: Math.min(pageSize, limit - found.length),
      ...(order !== 'created' && { order }),
      ...(cursor !== undefined && { cursor }),
    });
    found.push(...page.jobs);
    searches += page.searchedTo === null ? 0 : 1;
  }

  return { jobs: found, next: page?.next ?? null, searchedTo: page?.searchedTo ?? null };
}
