import type { Micros } from '../../core/basics/clock.ts';
import { expiryCutoff, type Expiry } from '../../core/job/expiry.ts';
import type { Urgency } from '../../core/transitions/merge.ts';
import { hasState } from './conditions.ts';
import { snapshotColumns, type JobKeyRow, type RowKey, type SnapshotRow } from './job-row.ts';
import { list, Raw, sql, type Command, type Run, type Selected, type Statement } from './statement.ts';
import { columnsOf, type Flag } from './table-rows.ts';
import type { Tables } from './tables.ts';

/** The statements of a merge (see `Merges`) that differ between databases. */
export interface MergeStatements {
  /**
   * Runs `work` as a merge's own transaction. Once `lockAwaiting` has returned jobs of a key, no other merge of that key
   * proceeds. Each wait for a lock is limited to `waitMs`, or to the database's shortest timeout.
   */
  exclusively<T>(run: Run, keys: MergedKeys, work: (run: Run) => Promise<T>): Promise<T>;
  /** Locks the mergeable awaiting jobs of these keys, and reads them for `toMergedRow` and `SqlDialect.writeJobs`. */
  lockAwaiting(tables: Tables, hashes: readonly string[]): Command<MergedJobRow>;
  /** Deletes those of the jobs that still have this revision, and returns their `scope_hash`, `id` and `is_parent`. */
  deleteUnchanged(tables: Tables, jobs: readonly JobRevision[]): Command<JobKeyRow & { readonly is_parent: Flag }>;
  /** Runs before these locked jobs take their keys. */
  beforeTakingKeys?(tables: Tables, jobs: readonly JobKeyRow[]): Command;
}

interface MergedKeys {
  readonly tables: Tables;
  readonly hashes: readonly string[];
  readonly waitMs: number;
}

interface JobRevision {
  readonly scope_hash: string;
  readonly id: string;
  readonly revision: number;
}

/** The SQL form of `isMergeable`. A key can't match the pattern, because JSON escapes its quotes. */
export function isMergeableRow(alias: string): Raw {
  return new Raw(`${alias}.dedupe like '%"while":"waiting"%'`);
}

/**
 * The jobs `j` that wait for a merge or for their key: a range of `durable_job_dedupe`. That index also has the retried
 * jobs, which run without their key. Its predicate doesn't name the state, or PostgreSQL could use
 * `durable_job_awaiting` for the same queries, and would scan all of it if its statistics show no awaiting job.
 */
export const isAwaitingKey = sql`
  j.dedupe_hash is not null and j.unique_hash is null and j.finished_at is null
  and ${hasState('j.state', 'awaiting')} and ${isMergeableRow('j')}
`;

/** The columns of a job `j` that a merge reads. */
export const mergedColumns = columnsOf('job', [
  'scope_hash', 'id', 'scope', 'name', 'version', 'queue', 'priority', 'state', 'attempt_count', 'revision',
  'created_at', 'next_run_at', 'retry_until', 'dedupe_hash', 'dedupe', 'failure_reason',
], 'j'); // prettier-ignore

export type MergedJobRow = Selected<typeof mergedColumns>;

/** The `from` clause and the rest of a query for the awaiting jobs `j` of these keys. */
export function awaitingOfKeys(t: Tables, hashes: readonly string[]): Statement {
  return sql`
    from ${t.job} j ${t.syntax.useIndex('durable_job_dedupe')}
    where j.dedupe_hash in (${list(hashes)}) and ${isAwaitingKey} order by j.dedupe_hash
  `;
}

/** Those of the keys that have an awaiting job. */
export function awaitedKeys(t: Tables, hashes: readonly string[]) {
  return sql`select distinct ${columnsOf('job', ['dedupe_hash'], 'j')} ${awaitingOfKeys(t, hashes)}`;
}

/** The jobs that hold these keys. */
export function holdersOfKeys(t: Tables, hashes: readonly string[]) {
  return sql`
    select ${mergedColumns}, ${columnsOf('job', ['unique_hash'], 'j')} from ${t.job} j ${t.syntax.useIndex('durable_job_unique')}
    where j.unique_hash in (${list(hashes)})
  `;
}

/** Makes a job that hasn't started at least this urgent. MySQL assigns in order, so the deadline comes before the due time. */
export function raiseJob(t: Tables, [scopeHash, id]: RowKey, { priority, nextRunAt }: Urgency): Command {
  return t.syntax.update({
    table: t.job,
    key: ['scope_hash', 'id'],
    set: {
      priority: sql`case when priority < ${priority} then ${priority} else priority end`,
      retry_until: sql`case when next_run_at > ${nextRunAt} then retry_until - next_run_at + ${nextRunAt} else retry_until end`,
      next_run_at: sql`case when next_run_at > ${nextRunAt} then ${nextRunAt} else next_run_at end`,
      revision: sql`revision + 1`,
    },
    where: sql`scope_hash = ${scopeHash} and id = ${id} and (attempt_count = 0 and finished_at is null) is true`,
  });
}

/** The SQL form of `isRefused`. */
export const isRefusedRow = sql`state = 'queued' and failure_reason = 'payload_invalid' and attempt_count = 0`;

/** The payload with which a job runs. */
export function payloadOfHolder(t: Tables, [scopeHash, id]: RowKey, currentRead?: Raw) {
  return sql<{ payload: string }>`
    select coalesce(payload_override, payload) as payload from ${t.job}
    where scope_hash = ${scopeHash} and id = ${id} ${currentRead ?? sql``}
  `;
}

/** Takes its key from a job that is too late to start or, without `expiry`, from a refused one. */
export function releaseHolder(t: Tables, [scopeHash, id]: RowKey, expiry: Expiry | undefined, now: Micros): Command {
  const condition = expiry
    ? sql`state = 'queued' and next_run_at < ${expiryCutoff(expiry, now)} ${expiry.hasSteps ? sql`and attempt_count = 0` : sql``}`
    : isRefusedRow;

  return t.syntax.update({
    table: t.job,
    key: ['scope_hash', 'id'],
    set: { unique_hash: sql`null`, revision: sql`revision + 1` },
    where: sql`scope_hash = ${scopeHash} and id = ${id} and (${condition}) is true`,
  });
}

/**
 * The keys after `after` whose merge was lost: they have an awaiting job, and no started holder, whose end would merge
 * them. While nothing awaits a key, this reads one page of an empty index.
 */
export function unmergedKeys(t: Tables, after: string, limit: number) {
  return sql`
    select distinct ${columnsOf('job', ['dedupe_hash'], 'j')} from ${t.job} j ${t.syntax.useIndex('durable_job_dedupe')}
    where j.dedupe_hash > ${after} and ${isAwaitingKey}
      and coalesce((
        select h.state = 'queued' and h.attempt_count = 0 from ${t.job} h ${t.syntax.useIndex('durable_job_unique')}
        where h.unique_hash = j.dedupe_hash
      ), true)
    order by j.dedupe_hash
    limit ${limit}
  `;
}

/** The snapshots of a key's holder and its awaiting jobs, oldest first. */
export function listByKey(t: Tables, hash: string): Statement<SnapshotRow> {
  return sql`
    select ${snapshotColumns('j')} from ${t.job} j where j.unique_hash = ${hash}
    union all
    select * from (select ${snapshotColumns('j')} ${awaitingOfKeys(t, [hash])}) as awaiting
    order by created_at
  `;
}
