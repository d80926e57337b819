import { packTraceState } from '../../core/basics/baggage.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { firstLineOf } from '../../core/basics/text.ts';
import { dateOf, microsOf, microsOfMs, type Micros } from '../../core/basics/clock.ts';
import type { Attempt, AttemptRef, RunningAttempt } from '../../core/contracts/attempt.ts';
import type { BriefJob } from '../../core/contracts/job-queries.ts';
import { dedupeHashOf, isMergeable, storedDedupeOf } from '../../core/job/dedupe.ts';
import type { AttemptState, FailureReason, JobState, OnInterrupt } from '../../core/job/states.ts';
import { isRealKey } from '../../core/job/limit.ts';
import { scopeHash, uniqueHash } from '../../core/job/option-checks.ts';
import type { AttemptSnapshot, JobSnapshot } from '../../core/job/snapshot.ts';
import { noLabels, storedFailureOf, storedFieldsOf, storedMetadataOf } from '../../core/job/stored-fields.ts';
import type { Submission } from '../../core/job/submission.ts';
import { traceContextOf, type TraceContext } from '../../core/job/trace-context.ts';
import { isCrash } from '../../core/stores/claim-rules.ts';
import type { Job } from '../../entities/index.ts';
import { Raw, type Row, type Value } from './statement.ts';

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
  return toSnapshot(row as unknown as Row);
}

export function toSnapshot(row: Row): JobSnapshot {
  const dedupe = storedDedupeOf(row.dedupe);
  const job = {
    scope: row.scope as string,
    id: row.id as string,
    name: row.name as string,
    version: row.version as string,
    queue: row.queue as string,
    priority: Number(row.priority),
    state: row.state as JobState,
    attemptCount: Number(row.attempt_count),
    failureCount: Number(row.failure_count),
    maxAttempts: Number(row.max_attempts),
    attemptLimit: Number(row.attempt_limit),
    onInterrupt: row.on_interrupt as OnInterrupt,
    progress: Number(row.progress),
    progressMessage: textOrNull(row.progress_message),
    resultRef: textOrNull(row.result_ref),
    failureReason: textOrNull(row.failure_reason) as FailureReason | null,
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

  const keyed = isRealKey(row.limit_key) ? { ...job, limitKey: row.limit_key } : job;
  return Object.freeze(dedupe === undefined ? keyed : { ...keyed, dedupe });
}

/** Maps a row of `briefSearch`, which selects only the few columns by which failed jobs are grouped. */
export function toBriefJob(row: Row): BriefJob {
  return {
    scope: row.scope as string,
    id: row.id as string,
    name: row.name as string,
    version: row.version as string,
    state: row.state as JobState,
    failureReason: textOrNull(row.failure_reason) as FailureReason | null,
    lastErrorMessage: firstLineOf(textOrNull(row.last_error)),
    finishedAt: dateOrNull(row.finished_at),
  };
}

const storedAttemptColumns = `scope, id, attempt_count, attempt_token, name, version, queue, priority,
   max_attempts, attempt_limit, failure_count, on_interrupt, timeout_ms, retry_policy, retry_until, next_run_at, metadata, trace_parent, trace_state,
   created_at, keep, failure_reason, failure`;

/** The job columns that a statement returns when it starts a job, for `toAttempt`. */
export const attemptColumns = new Raw(`${storedAttemptColumns}, coalesce(payload_override, payload) as payload`);

/** Selects `attemptColumns` from a step that has returned them. */
export const attemptColumnNames = new Raw(`${storedAttemptColumns}, payload`);

export function toAttempt(row: Row, startedAt: Micros): Attempt {
  const { metadata, retryPolicy, unreadable } = storedFieldsOf(row.metadata, row.retry_policy);
  const failure = storedFailureOf(row.failure);
  const attempt = {
    scope: row.scope as string,
    id: row.id as string,
    attempt: Number(row.attempt_count),
    token: row.attempt_token as string,
    name: row.name as string,
    version: row.version as string,
    queue: row.queue as string,
    priority: Number(row.priority),
    payload: row.payload as string,
    maxAttempts: Number(row.max_attempts),
    attemptLimit: Number(row.attempt_limit),
    failureCount: Number(row.failure_count),
    onInterrupt: row.on_interrupt as OnInterrupt,
    timeoutMs: numberOrNull(row.timeout_ms),
    metadata: metadata ?? noLabels,
    retryPolicy,
    retryUntil: numberOrNull(row.retry_until),
    scheduledFor: Number(row.next_run_at),
    trace: toTrace(row),
    startedAt,
    ...(isCrash(row.failure_reason as FailureReason | null) && { isAfterCrash: true }),
    ...(failure !== null && { failure }),
  };

  return Object.freeze(unreadable === undefined ? attempt : { ...attempt, unreadable });
}

export function toRunningAttempt(row: Row): RunningAttempt {
  return {
    scope: row.scope as string,
    id: row.id as string,
    attempt: Number(row.attempt_count),
    token: row.attempt_token as string,
    name: row.name as string,
    version: row.version as string,
    queue: row.queue as string,
    executorId: row.executor_id as string,
    onInterrupt: row.on_interrupt as OnInterrupt,
  };
}

export function toAttemptSnapshot(key: JobKey, row: Row): AttemptSnapshot {
  return Object.freeze({
    scope: key.scope,
    id: key.id,
    attempt: Number(row.ordinal),
    state: row.state as AttemptState,
    executorId: row.executor_id as string,
    progress: Number(row.progress),
    progressMessage: textOrNull(row.progress_message),
    failureReason: textOrNull(row.failure_reason) as FailureReason | null,
    error: textOrNull(row.error),
    errorMessage: firstLineOf(textOrNull(row.error)),
    resultRef: textOrNull(row.result_ref),
    startedAt: dateOf(Number(row.started_at)),
    endedAt: dateOrNull(row.ended_at),
  });
}

/** A job's primary key. */
export type RowKey = readonly [scopeHash: string, id: string];

export function hashedKey({ scope, id }: JobKey): RowKey {
  return [scopeHash(scope), id];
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
export function rowKey({ scope_hash, id }: { readonly scope_hash: string; readonly id: string }): string {
  return `${scope_hash}/${id}`;
}

export function rowKeyOf(key: JobKey): string {
  return hashedKey(key).join('/');
}

export function attemptRefKey(attempt: AttemptRef): string {
  return attemptRowKey(attemptKey(attempt));
}

/** The start order within a claimed batch: highest priority, then earliest due time, then oldest. */
export function byClaimOrder(a: Row, b: Row): number {
  return (
    Number(b.priority) - Number(a.priority) ||
    Number(a.next_run_at) - Number(b.next_run_at) ||
    Number(a.created_at) - Number(b.created_at)
  );
}

/** The stored trace context; null if it is absent or invalid. */
function toTrace({ trace_parent: traceParent, trace_state: traceState }: Row): TraceContext | null {
  return traceParent === null ? null : traceContextOf({ traceParent, traceState });
}

function textOrNull(value: unknown): string | null {
  return typeof value === 'string' ? value : null;
}

/** The PostgreSQL driver returns a bigint as a string. */
export function numberOrNull(value: unknown): number | null {
  return value === null || value === undefined ? null : Number(value);
}

function dateOrNull(value: unknown): Date | null {
  const micros = numberOrNull(value);
  return micros === null ? null : dateOf(micros);
}
