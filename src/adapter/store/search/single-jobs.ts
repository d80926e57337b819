import type { JobKey } from '../../../core/basics/job-key.ts';
import type { JobDetails, JobFamily } from '../../../core/job/job-details.ts';
import { slicesOf } from '../../../core/basics/slices.ts';
import type { StoredResult } from '../../../core/job/result.ts';
import { scopeHash as hashOf } from '../../../core/job/scope.ts';
import type { JobSnapshot } from '../../../core/job/snapshot.ts';
import { nextTurn } from '../../../core/loops/next-turn.ts';
import { readResults } from '../../sql/jobs.ts';
import { dependenciesOf, jobsWithId, readDetails, toDetails } from '../../sql/search/queries.ts';
import type { SearchStatements } from '../../sql/search/search-statements.ts';
import { hashedKey, toSnapshot } from '../../sql/job-row.ts';
import type { Session } from '../../sql/session.ts';
import type { Row } from '../../sql/statement.ts';

const scopeBatchSize = 500;
const idBatchSize = 100;

/** Finds an id in all scopes, a batch of scopes at a time. The cost grows with the number of scopes, not of jobs. */
export async function findJobs(
  { read, tables }: Session,
  statements: SearchStatements,
  id: string,
): Promise<JobSnapshot[]> {
  const rows: Row[] = [];

  for (let last = '', isMore = true; isMore;) {
    const hashes = (await read(statements.scopeHashes(tables, last, scopeBatchSize))).map(({ hash }) => hash as string);
    rows.push(...(hashes.length === 0 ? [] : await read(jobsWithId(tables, hashes, [id]))));
    last = hashes.at(-1) ?? last;
    isMore = hashes.length === scopeBatchSize;
    await nextTurn();
  }

  return rows.sort((a, b) => Number(b.created_at) - Number(a.created_at)).map(toSnapshot);
}

export async function readJobDetails({ read, tables }: Session, key: JobKey): Promise<JobDetails | null> {
  const [row] = await read(readDetails(tables, hashedKey(key)));
  return row === undefined ? null : toDetails(row);
}

export async function readStoredResults(
  { read, tables }: Session,
  scope: string,
  ids: readonly string[],
): Promise<StoredResult[]> {
  const rows: Row[] = [];
  for (const some of slicesOf(ids, idBatchSize)) {
    rows.push(...(await read(readResults(tables, hashOf(scope), some))));
  }

  return rows as unknown as StoredResult[];
}

export async function readDependencyGraph(
  { read, tables }: Session,
  statements: SearchStatements,
  key: JobKey,
  limit: number,
): Promise<JobFamily> {
  const [scopeHash, id] = hashedKey(key);
  const rows = await read(statements.dependencyGraph(tables, [scopeHash, id], limit + 1));
  const jobs = rows.slice(0, limit).flatMap(row => (row.id === null ? [] : toSnapshot(row)));
  const found = new Set(jobs.map(job => job.id));
  if (!found.has(id)) {
    return Object.freeze({ jobs: [], edges: [], isMore: false });
  }

  const dependencies = found.size === 1 ? [] : await read(dependenciesOf(tables, scopeHash, [...found]));
  const edges = dependencies
    .map(row => Object.freeze({ parentId: row.parent_id as string, childId: row.job_id as string }))
    .filter(({ parentId, childId }) => found.has(parentId) && found.has(childId));

  return Object.freeze({ jobs: Object.freeze(jobs), edges: Object.freeze(edges), isMore: rows.length > limit });
}
