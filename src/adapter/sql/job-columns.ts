import type { Job } from '../../entities/index.ts';
import { Raw, type Value } from './statement.ts';

/** A property of the `Job` entity. */
export type JobField = Extract<keyof Job, string>;

/** A column's type on PostgreSQL, which needs it to read a batch of rows from JSON. */
export type ColumnType = 'varchar' | 'text' | 'integer' | 'bigint';

/** `insert`: a new job sets the column; otherwise it starts as null. `snapshot`: it is read for a `JobSnapshot`. */
type ColumnList = 'insert' | 'snapshot';

export interface JobColumn {
  readonly name: string;
  readonly type: ColumnType;
  readonly lists: readonly ColumnList[];
}

/** The column of each field. A field that is added to the entity doesn't compile until it is listed here. */
export const jobColumns = {
  scopeHash: { name: 'scope_hash', type: 'varchar', lists: ['insert'] },
  id: { name: 'id', type: 'varchar', lists: ['insert', 'snapshot'] },
  scope: { name: 'scope', type: 'text', lists: ['insert', 'snapshot'] },
  name: { name: 'name', type: 'varchar', lists: ['insert', 'snapshot'] },
  version: { name: 'version', type: 'varchar', lists: ['insert', 'snapshot'] },
  payload: { name: 'payload', type: 'text', lists: ['insert'] },
  payloadOverride: { name: 'payload_override', type: 'text', lists: [] },
  queue: { name: 'queue', type: 'varchar', lists: ['insert', 'snapshot'] },
  priority: { name: 'priority', type: 'integer', lists: ['insert', 'snapshot'] },
  maxAttempts: { name: 'max_attempts', type: 'integer', lists: ['insert', 'snapshot'] },
  attemptLimit: { name: 'attempt_limit', type: 'integer', lists: ['insert', 'snapshot'] },
  initialNotBefore: { name: 'initial_not_before', type: 'bigint', lists: ['insert', 'snapshot'] },
  nextRunAt: { name: 'next_run_at', type: 'bigint', lists: ['insert', 'snapshot'] },
  state: { name: 'state', type: 'varchar', lists: ['insert', 'snapshot'] },
  attemptCount: { name: 'attempt_count', type: 'integer', lists: ['insert', 'snapshot'] },
  failureCount: { name: 'failure_count', type: 'integer', lists: ['insert', 'snapshot'] },
  attemptToken: { name: 'attempt_token', type: 'varchar', lists: [] },
  executorId: { name: 'executor_id', type: 'varchar', lists: [] },
  onInterrupt: { name: 'on_interrupt', type: 'varchar', lists: ['insert', 'snapshot'] },
  timeoutMs: { name: 'timeout_ms', type: 'integer', lists: ['insert'] },
  retryPolicy: { name: 'retry_policy', type: 'text', lists: ['insert'] },
  retryUntil: { name: 'retry_until', type: 'bigint', lists: ['insert'] },
  progress: { name: 'progress', type: 'integer', lists: ['insert', 'snapshot'] },
  progressMessage: { name: 'progress_message', type: 'text', lists: ['snapshot'] },
  cancelRequestedAt: { name: 'cancel_requested_at', type: 'bigint', lists: ['snapshot'] },
  cancelReason: { name: 'cancel_reason', type: 'text', lists: ['snapshot'] },
  resultRef: { name: 'result_ref', type: 'text', lists: ['snapshot'] },
  failureReason: { name: 'failure_reason', type: 'varchar', lists: ['snapshot'] },
  lastError: { name: 'last_error', type: 'text', lists: ['snapshot'] },
  uniqueKey: { name: 'unique_key', type: 'varchar', lists: ['insert', 'snapshot'] },
  uniqueHash: { name: 'unique_hash', type: 'varchar', lists: ['insert'] },
  recurringId: { name: 'recurring_id', type: 'varchar', lists: ['insert', 'snapshot'] },
  traceParent: { name: 'trace_parent', type: 'varchar', lists: ['insert'] },
  traceState: { name: 'trace_state', type: 'varchar', lists: ['insert'] },
  metadata: { name: 'metadata', type: 'text', lists: ['insert', 'snapshot'] },
  changedBy: { name: 'changed_by', type: 'varchar', lists: ['snapshot'] },
  revision: { name: 'revision', type: 'integer', lists: ['insert', 'snapshot'] },
  createdAt: { name: 'created_at', type: 'bigint', lists: ['insert', 'snapshot'] },
  finishedAt: { name: 'finished_at', type: 'bigint', lists: ['snapshot'] },
  initialQueue: { name: 'initial_queue', type: 'varchar', lists: ['snapshot'] },
  startedAt: { name: 'started_at', type: 'bigint', lists: ['snapshot'] },
  keep: { name: 'keep', type: 'varchar', lists: ['insert'] },
  result: { name: 'result', type: 'text', lists: [] },
  dedupeHash: { name: 'dedupe_hash', type: 'varchar', lists: ['insert'] },
  dedupe: { name: 'dedupe', type: 'text', lists: ['insert', 'snapshot'] },
  failure: { name: 'failure', type: 'text', lists: [] },
  limitKey: { name: 'limit_key', type: 'varchar', lists: ['insert', 'snapshot'] },
  failureLimitKey: { name: 'failure_limit_key', type: 'varchar', lists: ['insert'] },
} as const satisfies Record<JobField, JobColumn>;

type Columns = typeof jobColumns;

/** The columns of a new job, with the entity's types. */
export type NewJobRow = {
  readonly [F in JobField as 'insert' extends Columns[F]['lists'][number] ? Columns[F]['name'] : never]: Job[F];
};

const inserted = columnsIn('insert');

export const insertedNames = inserted.map(({ name }) => name as keyof NewJobRow);

export const insertedColumns = new Raw(insertedNames.join(', '));

/** The column definition list of a batch of new jobs, for `json_to_recordset`. */
export const insertedDefinitions = new Raw(inserted.map(({ name, type }) => `${name} ${type}`).join(', '));

/** The values in the order of `insertedColumns`. */
export function insertedValues(row: NewJobRow): Value[] {
  return insertedNames.map(name => row[name]);
}

const snapshotNames = columnsIn('snapshot').map(({ name }) => name);

/** The select list for a `JobSnapshot`, optionally with a table alias. Excludes the payload. */
export function snapshotColumns(alias?: string): Raw {
  const prefix = alias === undefined ? '' : `${alias}.`;
  const columns = snapshotNames.map(name => prefix + name);

  return new Raw(`${columns.join(', ')}, ${prefix}payload_override is not null as is_repaired`);
}

function columnsIn(list: ColumnList): JobColumn[] {
  return Object.values<JobColumn>(jobColumns).filter(({ lists }) => lists.includes(list));
}
