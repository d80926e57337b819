import type { Micros } from '../../core/basics/clock.ts';
import { compareTexts } from '../../core/basics/text.ts';
import type { JobOrder, SearchAnswer, SearchPosition, SearchRequest } from '../../core/contracts/job-queries.ts';
import { scopeHash } from '../../core/job/option-checks.ts';
import { snapshotOf } from '../tables/snapshots.ts';
import type { StoredJob } from '../tables/stored-job.ts';

/** Returns one page of jobs in the requested order. Always scans all jobs. */
export function searchJobs(jobs: readonly StoredJob[], { order, after, limit }: SearchRequest): SearchAnswer {
  const found = jobs
    .flatMap(job => {
      const at = timeFor(job, order);
      return at === null
        ? []
        : [{ job, position: { at, createdAt: job.createdAt, scopeHash: scopeHash(job.scope), id: job.id } }];
    })
    .filter(({ position }) => after === null || compare(position, after, order) > 0)
    .sort((a, b) => compare(a.position, b.position, order));
  const page = found.slice(0, limit);

  return {
    jobs: page.map(({ job }) => snapshotOf(job)),
    next: found.length > limit ? page.at(-1)!.position : null,
    searchedTo: null,
  };
}

/** The job's sort key, or null if this order excludes the job. */
function timeFor(job: StoredJob, order: JobOrder): Micros | null {
  switch (order) {
    case 'created':
      return job.createdAt;
    case 'ended':
      return job.finishedAt;
    case 'due':
      return job.state === 'queued' ? job.nextRunAt : null;
  }
}

function compare(a: SearchPosition, b: SearchPosition, order: JobOrder): number {
  const byKey = compareTexts(a.scopeHash, b.scopeHash) || compareTexts(a.id, b.id);
  return order === 'due' ? a.at - b.at || a.createdAt - b.createdAt || byKey : b.at - a.at || -byKey;
}
