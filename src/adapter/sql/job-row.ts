import { packTraceState } from '../../core/basics/baggage.ts';
import { idempotencyKeyOf, type JobKey } from '../../core/basics/job-key.ts';
import { firstLineOf } from '../../core/basics/text.ts';
import { dateOf, microsOf, microsOfMs, type Micros } from '../../core/basics/clock.ts';
import type { Attempt, AttemptRef, RunningAttempt } from '../../core/contracts/attempt.ts';
import type { BriefJob } from '../../core/contracts/job-queries.ts';
import { dedupeHashOf, isMergeable, storedDedupeOf } from '../../core/job/dedupe.ts';
import { isRealKey } from '../../core/job/limit.ts';
import { scopeHash, uniqueHash } from '../../core/job/option-checks.ts';
import type { AttemptSnapshot, JobSnapshot } from '../../core/job/snapshot.ts';
import { noLabels, storedFailureOf, storedFieldsOf, storedMetadataOf } from '../../core/job/stored-fields.ts';
import type { Submission } from '../../core/job/submission.ts';
import { traceContextOf, type TraceContext } from '../../core/job/trace-context.ts';
import { isCrash } from '../../core/rules/claim-rules.ts';
import type { Job } from '../../entities/index.ts';
import { Columns, Raw, type Selected, type Value } from './statement.ts';
import { columnsOf, type Flag, type Numeric, type SnakeCase, type TableRow } from './table-rows.ts';

/** A property of the `Job` entity. */
type JobField = Extract<keyof Job, string>;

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
  subject: { name: 'subject', type: 'varchar', lists: ['insert', 'snapshot'] },
  copyOf: { name: 'copy_of', type: 'varchar', lists: [] },
} as const satisfies { [F in JobField]: JobColumn & { name: SnakeCase<F> } };

type FieldIn<List> = { [F in JobField]: List extends (typeof jobColumns)[F]['lists'][number] ? F : never }[JobField];

/** The columns of a new job, with the entity's types. */
export type NewJobRow = { readonly [F in FieldIn<'insert'> as SnakeCase<F>]: Job[F] };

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

export type SnapshotRow = TableRow<'job', SnakeCase<FieldIn<'snapshot'>>> & { readonly is_repaired: Flag };

/** The select list for a `JobSnapshot`, optionally with a table alias. Excludes the payload. */
export function snapshotColumns(alias?: string): Columns<SnapshotRow> {
  const prefix = alias === undefined ? '' : `${alias}.`;
  const columns = snapshotNames.map(name => prefix + name);

  return new Columns(`${columns.join(', ')}, ${prefix}payload_override is not null as is_repaired`);
}

export const foundColumns = columnsOf('job', ['scope_hash']).and(snapshotColumns());

/** A job that a search has found. */
export type FoundJobRow = Selected<typeof foundColumns>;

function columnsIn(list: ColumnList): JobColumn[] {
  return Object.values<JobColumn>(jobColumns).filter(({ lists }) => lists.includes(list));
}

/**
 * Builds the row of a new job, which is due at `now` unless it has `notBefore`. `createdAt` may be up to a second ahead
 * of `now`, because it increases strictly within a process to keep jobs in creation order.
 */
export function newJobRow(
  submission: Submission,
  { now, createdAt }: { readonly now: Micros; readonly createdAt: Micros },
  recurringId: string | null,
): NewJobRow {
  const notBefore = submission.notBefore === null ? null : microsOf(submission.notBefore);
  const isAwaiting = submission.after.length > 0 || isMergeable(submission);
  const dedupeHash = dedupeHashOf(submission);
  // Clamp a past `notBefore` to now, or the difference would later count as time spent awaiting.
  const firstDue = isAwaiting ? Math.max(notBefore ?? now, now) : (notBefore ?? now);

  return {
    scope_hash: scopeHash(submission.scope),
    id: submission.id,
    scope: submission.scope,
    name: submission.name,
    version: submission.version,
    payload: submission.payload,
    queue: submission.queue,
    priority: submission.priority,
    max_attempts: submission.maxAttempts,
    attempt_limit: submission.maxAttempts,
    initial_not_before: notBefore,
    next_run_at: firstDue,
    state: isAwaiting ? 'awaiting' : 'queued',
    attempt_count: 0,
    failure_count: 0,
    on_interrupt: submission.onInterrupt,
    keep: submission.keep === undefined || submission.keep === 'everything' ? null : submission.keep,
    timeout_ms: submission.timeoutMs,
    retry_policy: submission.retryPolicy === null ? null : JSON.stringify(submission.retryPolicy),
    retry_until: submission.lifetimeMs === null ? null : Math.max(firstDue, now) + microsOfMs(submission.lifetimeMs),
    progress: 0,
    unique_key: submission.uniqueKey,
    unique_hash: heldHashOf(submission, dedupeHash),
    dedupe_hash: dedupeHash,
    dedupe: submission.dedupe === undefined ? null : JSON.stringify(submission.dedupe),
    metadata: submission.metadata === null ? null : JSON.stringify(submission.metadata),
    recurring_id: recurringId,
    trace_parent: submission.trace?.traceParent ?? null,
    trace_state: submission.trace
      ? packTraceState(submission.trace.traceState ?? null, submission.trace.baggage)
      : null,
    revision: 1,
    created_at: createdAt,
    limit_key: submission.limitKey ?? null,
    failure_limit_key: submission.failureLimitKey ?? null,
    subject: submission.subject ?? null,
  };
}

/** The key that a job takes with its insert. A mergeable job gets its key from the merge that queues it. */
function heldHashOf(submission: Submission, dedupeHash: string | null): string | null {
  if (submission.uniqueKey !== null) {
    return uniqueHash(submission.scope, submission.uniqueKey);
  }

  return isMergeable(submission) ? null : dedupeHash;
}

/** The snapshot of a row that was just inserted, without reading it back. */
export function snapshotOfNew(row: NewJobRow): JobSnapshot {
  return toSnapshot(row);
}

export function toSnapshot(row: SnapshotRow | (NewJobRow & Partial<SnapshotRow>)): JobSnapshot {
  const dedupe = storedDedupeOf(row.dedupe);
  const job = {
    scope: row.scope,
    id: row.id,
    idempotencyKey: idempotencyKeyOf(row),
    name: row.name,
    version: row.version,
    queue: row.queue,
    priority: Number(row.priority),
    state: row.state,
    attemptCount: Number(row.attempt_count),
    failureCount: Number(row.failure_count),
    maxAttempts: Number(row.max_attempts),
    attemptLimit: Number(row.attempt_limit),
    onInterrupt: row.on_interrupt,
    progress: Number(row.progress),
    progressMessage: textOrNull(row.progress_message),
    resultRef: textOrNull(row.result_ref),
    failureReason: textOrNull(row.failure_reason),
    lastError: textOrNull(row.last_error),
    lastErrorMessage: firstLineOf(textOrNull(row.last_error)),
    cancelRequestedAt: dateOrNull(row.cancel_requested_at),
    cancelReason: textOrNull(row.cancel_reason),
    uniqueKey: textOrNull(row.unique_key),
    isRepaired: Boolean(row.is_repaired),
    changedBy: textOrNull(row.changed_by),
    metadata: storedMetadataOf(row.metadata),
    recurringId: textOrNull(row.recurring_id),
    notBefore: dateOrNull(row.initial_not_before),
    nextRunAt: dateOf(Number(row.next_run_at)),
    createdAt: dateOf(Number(row.created_at)),
    startedAt: row.state === 'queued' ? null : dateOrNull(row.started_at),
    finishedAt: dateOrNull(row.finished_at),
    revision: Number(row.revision),
  };

  if (row.subject !== null) {
    Object.assign(job, { subject: row.subject });
  }
  const keyed = isRealKey(row.limit_key) ? { ...job, limitKey: row.limit_key } : job;
  return Object.freeze(dedupe === undefined ? keyed : { ...keyed, dedupe });
}

/** Maps a row of `briefSearch`, which selects only the few columns by which failed jobs are grouped. */
export function toBriefJob(
  row: TableRow<
    'job',
    'scope' | 'id' | 'name' | 'version' | 'state' | 'failure_reason' | 'last_error' | 'finished_at'
  > & { readonly job_count?: Numeric },
): BriefJob & Pick<JobSnapshot, 'lastError'> {
  return {
    scope: row.scope,
    id: row.id,
    name: row.name,
    version: row.version,
    state: row.state,
    failureReason: textOrNull(row.failure_reason),
    lastError: textOrNull(row.last_error),
    lastErrorMessage: firstLineOf(textOrNull(row.last_error)),
    finishedAt: dateOrNull(row.finished_at),
    count: Number(row.job_count ?? 1),
  };
}

const storedAttemptColumns = columnsOf('job', [
  'scope', 'id', 'attempt_count', 'attempt_token', 'name', 'version', 'queue', 'priority', 'max_attempts',
  'attempt_limit', 'failure_count', 'on_interrupt', 'timeout_ms', 'retry_policy', 'retry_until', 'next_run_at',
  'metadata', 'trace_parent', 'trace_state', 'created_at', 'keep', 'failure_reason', 'failure', 'subject',
]); // prettier-ignore

/** The job columns that a statement returns when it starts a job, for `toAttempt`. */
export const attemptColumns = storedAttemptColumns.and<{ payload: string }>(
  'coalesce(payload_override, payload) as payload',
);

/** Selects `attemptColumns` from a step that has returned them. */
export const attemptColumnNames = storedAttemptColumns.and(columnsOf('job', ['payload']));

/** A job that a claim has started. */
export type StartedRow = Selected<typeof attemptColumns> &
  TableRow<'job', 'limit_key'> & { readonly row_id: string | number };

export function toAttempt(row: StartedRow, startedAt: Micros, hasRate = false): Attempt {
  const { metadata, retryPolicy, unreadable } = storedFieldsOf(row.metadata, row.retry_policy);
  const failure = storedFailureOf(row.failure);
  const attempt = {
    scope: row.scope,
    id: row.id,
    attempt: Number(row.attempt_count),
    token: row.attempt_token!,
    name: row.name,
    version: row.version,
    queue: row.queue,
    priority: Number(row.priority),
    payload: row.payload,
    maxAttempts: Number(row.max_attempts),
    attemptLimit: Number(row.attempt_limit),
    failureCount: Number(row.failure_count),
    onInterrupt: row.on_interrupt,
    timeoutMs: numberOrNull(row.timeout_ms),
    metadata: metadata ?? noLabels,
    retryPolicy,
    retryUntil: numberOrNull(row.retry_until),
    scheduledFor: Number(row.next_run_at),
    trace: toTrace(row),
    startedAt,
    ...(isCrash(row.failure_reason) && { isAfterCrash: true }),
    ...(row.failure_reason === 'payload_invalid' && { wasRefused: true as const }),
    ...(failure !== null && { failure }),
    ...(row.subject !== null && { subject: row.subject }),
    ...(typeof row.limit_key === 'string' && { limitKey: row.limit_key }),
    ...(hasRate && { hasRate }),
  };

  return Object.freeze(unreadable === undefined ? attempt : { ...attempt, unreadable });
}

export const runningColumns = columnsOf('job', [
  'scope', 'id', 'name', 'version', 'queue', 'attempt_count', 'attempt_token', 'executor_id', 'on_interrupt',
  'cancel_requested_at', 'started_at',
], 'j'); // prettier-ignore

export function toRunningAttempt(row: Selected<typeof runningColumns>): RunningAttempt {
  return {
    scope: row.scope,
    id: row.id,
    attempt: Number(row.attempt_count),
    token: row.attempt_token!,
    name: row.name,
    version: row.version,
    queue: row.queue,
    executorId: row.executor_id!,
    onInterrupt: row.on_interrupt,
  };
}

export const attemptSnapshotColumns = columnsOf('attempt', [
  'ordinal', 'executor_id', 'state', 'progress', 'progress_message', 'failure_reason', 'error', 'result_ref',
  'started_at', 'ended_at',
]); // prettier-ignore

export function toAttemptSnapshot(key: JobKey, row: Selected<typeof attemptSnapshotColumns>): AttemptSnapshot {
  return Object.freeze({
    scope: key.scope,
    id: key.id,
    attempt: Number(row.ordinal),
    state: row.state,
    executorId: row.executor_id,
    progress: Number(row.progress),
    progressMessage: textOrNull(row.progress_message),
    failureReason: textOrNull(row.failure_reason),
    error: textOrNull(row.error),
    errorMessage: firstLineOf(textOrNull(row.error)),
    resultRef: textOrNull(row.result_ref),
    startedAt: dateOf(Number(row.started_at)),
    endedAt: dateOrNull(row.ended_at),
  });
}

export const jobKeyColumns = columnsOf('job', ['scope_hash', 'id']);

export type JobKeyRow = Selected<typeof jobKeyColumns>;

/** A job's primary key. */
export type RowKey = readonly [scopeHash: string, id: string];

export function hashedKey({ scope, id }: JobKey): RowKey {
  return [scopeHash(scope), id];
}

export function jobKeysOf(rows: readonly JobKeyRow[]): RowKey[] {
  return rows.map(row => [row.scope_hash, row.id]);
}

/** An attempt's primary key and fencing token. */
export function attemptKey({ scope, id, attempt, token }: AttemptRef) {
  return { scope_hash: scopeHash(scope), id, ordinal: attempt, token };
}

/** Map key for matching result rows to attempts. A batch may hold both a stale and the current attempt of a job. */
export function attemptRowKey({ scope_hash, id, ordinal, token }: ReturnType<typeof attemptKey>): string {
  return `${scope_hash}/${id}/${ordinal}/${token}`;
}

/** Map key for matching result rows to jobs. */
export function rowKey({ scope_hash, id }: JobKeyRow): string {
  return `${scope_hash}/${id}`;
}

export function rowKeyOf(key: JobKey): string {
  return hashedKey(key).join('/');
}

export function attemptRefKey(attempt: AttemptRef): string {
  return attemptRowKey(attemptKey(attempt));
}

/** The start order within a claimed batch: highest priority, then earliest due time, then oldest. */
export function byClaimOrder(a: TableRow<'job', 'priority' | 'next_run_at' | 'created_at'>, b: typeof a): number {
  return (
    Number(b.priority) - Number(a.priority) ||
    Number(a.next_run_at) - Number(b.next_run_at) ||
    Number(a.created_at) - Number(b.created_at)
  );
}

/** The stored trace context; null if it is absent or invalid. */
function toTrace({ trace_parent: traceParent, trace_state: traceState }: StartedRow): TraceContext | null {
  return traceParent === null ? null : traceContextOf({ traceParent, traceState });
}

function textOrNull<T extends string>(value: T | null | undefined): T | null {
  return typeof value === 'string' ? value : null;
}

/** The PostgreSQL driver returns a bigint as a string. */
export function numberOrNull(value: Numeric | boolean | null | undefined): number | null {
  return value === null || value === undefined ? null : Number(value);
}

function dateOrNull(value: Numeric | null | undefined): Date | null {
  const micros = numberOrNull(value);
  return micros === null ? null : dateOf(micros);
}
