import { JobIdentityConflictError } from '../../../core/basics/errors.ts';
import type { JobKey } from '../../../core/basics/job-key.ts';
import type { JobSnapshot, StageResult } from '../../../core/job/snapshot.ts';
import { hasGeneratedId, type Submission } from '../../../core/job/submission.ts';
import { differencesBetween, type RequestFields } from '../../../core/stores/same-request.ts';
import type { JobKeyRow, SqlDialect } from '../../sql/dialect.ts';
import { rowKey, toSnapshot, type NewJobRow } from '../../sql/job-row.ts';
import { readStored, type WantedJobs } from '../../sql/jobs.ts';
import type { Raw, Row, Run } from '../../sql/statement.ts';
import type { Tables } from '../../sql/tables.ts';

export interface Item {
  readonly submission: Submission;
  readonly row: NewJobRow;
  result: StageResult | null;
}

export interface Source {
  readonly dialect: SqlDialect;
  readonly tables: Tables;
  readonly run: Run;
}

export function isPending(item: Item): boolean {
  return item.result === null;
}

export function mayExist({ submission, row }: Item): boolean {
  return !hasGeneratedId(submission) || row.unique_hash !== null;
}

/** Finds the jobs whose ids or unique keys kept these items from being inserted, even outside the snapshot. */
export async function findDuplicates(from: Source, items: readonly Item[]): Promise<void> {
  const { currentRead } = from.run;

  matchIds(items, await read(from, keysOf(items.map(({ row }) => row)), currentRead));
  matchUniqueKeys(items, await read(from, holdersOf(items.filter(isPending)), currentRead));
}

/**
 * Finds repeated submissions before the insert, where that would lock the stored job until the commit.
 */
export async function findRepeated(from: Source, items: readonly Item[]): Promise<void> {
  const holders = await read(from, holdersOf(items));
  const held = new Set(holders.map(job => job.unique_hash));
  const suspects = items.filter(({ submission, row }) => !hasGeneratedId(submission) || held.has(row.unique_hash));
  const stored = await read(from, keysOf(suspects.map(({ row }) => row)));
  matchIds(items, await confirmed(from, stored, 'created_at'));

  const wanted = new Set<unknown>(items.filter(isPending).map(({ row }) => row.unique_hash));
  const needed = holders.filter(job => wanted.has(job.unique_hash));
  matchUniqueKeys(items, await confirmed(from, needed, 'unique_hash'));
}

/**
 * Checks jobs from an old snapshot, which may have finished or been deleted since. It rereads with a lock only those
 * whose committed `column` differs.
 */
async function confirmed(from: Source, jobs: JobKeyRow[], column: 'created_at' | 'unique_hash'): Promise<JobKeyRow[]> {
  const { dialect, tables, run } = from;
  if (run.readCommitted === undefined || jobs.length === 0) {
    return jobs;
  }

  const committed = ((await run.readCommitted(dialect.readStored!(tables, keysOf(jobs)))) ?? []) as JobKeyRow[];
  const latest = new Map(committed.map(job => [rowKey(job), job[column]]));
  const isCurrent = (job: JobKeyRow) => latest.get(rowKey(job)) === job[column];

  // By primary key: a settlement locks that before the unique index, and would deadlock with the opposite order.
  const others = await read(from, keysOf(jobs.filter(job => !isCurrent(job))), run.currentRead);
  return [...jobs.filter(isCurrent), ...others];
}

/** @throws JobIdentityConflictError */
export function checkSameRequest(stored: RequestFields & JobKey, submitted: Submission): void {
  const differences = differencesBetween(stored, submitted);
  if (differences.length > 0) {
    throw new JobIdentityConflictError({ scope: submitted.scope, id: submitted.id }, differences);
  }
}

export async function read({ dialect, tables, run }: Source, wanted: WantedJobs, lock?: Raw): Promise<JobKeyRow[]> {
  const isEmpty = ('keys' in wanted ? wanted.keys : wanted.holdersOf).length === 0;

  return isEmpty ? [] : ((await run((dialect.readStored ?? readStored)(tables, wanted, lock))) as JobKeyRow[]);
}

export function keysOf(rows: readonly JobKeyRow[]): WantedJobs {
  return { keys: rows.map(row => [row.scope_hash, row.id]) };
}

function holdersOf(items: readonly Item[]): WantedJobs {
  return { holdersOf: items.map(({ row }) => row).filter(row => row.unique_hash !== null) };
}

function matchIds(items: readonly Item[], stored: readonly JobKeyRow[]): void {
  const holders = new Map(stored.map(row => [rowKey(row), row]));

  for (const item of items) {
    const holder = holders.get(rowKey(item.row));
    if (holder !== undefined) {
      const job = toSnapshot(holder);
      checkSameRequest({ ...job, ...requestFieldsOf(holder, job) }, item.submission);
      item.result = { job, created: false, matched: 'identity' };
    }
  }
}

function matchUniqueKeys(items: readonly Item[], stored: readonly Row[]): void {
  const holders = new Map(stored.filter(row => row.unique_hash !== null).map(row => [row.unique_hash, row]));

  for (const item of items.filter(isPending)) {
    const holder = holders.get(item.row.unique_hash);
    if (holder !== undefined) {
      item.result = { job: toSnapshot(holder), created: false, matched: 'uniqueKey' };
    }
  }
}

/** The stored payload and queue to compare a resubmission with: the original queue, as an operator may move a job. */
function requestFieldsOf(row: Row, { queue }: JobSnapshot): Pick<RequestFields, 'payload' | 'queue'> {
  return { payload: row.payload as string, queue: (row.initial_queue as string | null) ?? queue };
}
