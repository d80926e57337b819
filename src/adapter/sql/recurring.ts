import type { Micros } from '../../core/basics/clock.ts';
import type {
  JobTemplate,
  PutBack,
  RecurringChanges,
  RecurringJob,
  RecurringUpsert,
  Resumption,
} from '../../core/contracts/recurring-store.ts';
import { limitKeysOf } from '../../core/job/limit.ts';
import { scopeHash } from '../../core/job/option-checks.ts';
import type { JobState } from '../../core/job/states.ts';
import { storedFieldsOf } from '../../core/job/stored-fields.ts';
import { followedOptions } from '../../core/job/stored-options.ts';
import { declaredMetadata, isDeclared } from '../../core/recurring/recurring-options.ts';
import { numberOrNull, snapshotColumns, type JobKeyRow, type RowKey, type SnapshotRow } from './job-row.ts';
import { oneOf } from './conditions.ts';
import { Raw, sql, values, type Command, type Selected, type Statement } from './statement.ts';
import { columnsOf, namesOf, type CountRow, type TableRow, type TableRows } from './table-rows.ts';
import { isRefusedRow } from './dedupe.ts';
import type { Tables } from './tables.ts';

const key = ['scope_hash', 'id'] as const;

export const recurringColumns = columnsOf('recurring', [
  'scope_hash', 'id', 'scope', 'cron', 'time_zone', 'name', 'version', 'payload', 'queue', 'priority', 'max_attempts',
  'timeout_ms', 'retry_policy', 'lifetime_ms', 'on_interrupt', 'metadata', 'missed', 'missed_limit', 'overlap',
  'next_fire_at', 'last_fire_at', 'paused', 'limit_key', 'failure_limit_key', 'subject',
]); // prettier-ignore

export type RecurringRow = Selected<typeof recurringColumns> & {
  readonly last_state?: JobState | null;
  readonly last_job_id?: string | null;
};

/**
 * The new `last_fire_at` in `advanceRecurring`, whose row `advanced` has the new values. It never decreases, so an
 * occurrence fired early by a process whose clock is ahead remains the last one until its time has passed.
 */
export const lastFired = new Raw(
  `case when last_fire_at > advanced.new_last then last_fire_at else coalesce(advanced.new_last, last_fire_at) end`,
);

/** The condition in `advanceRecurring` that a row still has the schedule from which `new_next` was computed. */
export function hasPlannedSchedule(advance: 'm' | 'advanced'): Raw {
  return new Raw(
    `cron = coalesce(${advance}.planned_cron, cron) and time_zone = coalesce(${advance}.planned_zone, time_zone)`,
  );
}

/**
 * Inserts a recurring job or overwrites its settings. It keeps `last_fire_at`, and also `next_fire_at` if cron
 * expression and time zone are unchanged, so an upsert can't move `next_fire_at` back to an occurrence that has just
 * been fired. A changed schedule keeps it if one of its own occurrences has passed since, which the scheduler then
 * fires. Deciding that here needs no earlier read, which a concurrent firing or upsert could outdate.
 */
export function upsertRecurring(t: Tables, job: RecurringUpsert, now: Micros): Statement {
  const { template, missed } = job;
  const settings = {
    cron: job.cron,
    time_zone: job.timeZone,
    name: template.name,
    version: template.version,
    payload: template.payload,
    timeout_ms: template.timeoutMs,
    retry_policy: template.retryPolicy === null ? null : JSON.stringify(template.retryPolicy),
    missed: typeof missed === 'string' ? missed : 'all',
    missed_limit: typeof missed === 'string' ? null : missed.upTo,
    overlap: job.overlap,
    ...followingColumns(job),
    updated_at: now,
  } as const;
  const identity = { scope_hash: scopeHash(job.scope), id: job.id, scope: job.scope };
  const row: Omit<TableRows['recurring'], 'last_fire_at'> = {
    ...identity,
    ...settings,
    next_fire_at: job.nextFireAt,
    paused: false,
    created_at: now,
  };

  return t.syntax.upsert({
    table: t.recurring,
    key,
    columns: namesOf(row),
    rows: values([Object.values(row)]),
    overwrite: namesOf(settings),
    merge: (stored, given) => sql`
      next_fire_at = case
        when ${stored('cron')} = ${given('cron')} and ${stored('time_zone')} = ${given('time_zone')}
        then coalesce(${stored('next_fire_at')}, ${given('next_fire_at')})
        when not ${stored('paused')} and ${stored('next_fire_at')} <= ${job.previousFireAt ?? null}
        then ${stored('next_fire_at')}
        else ${given('next_fire_at')}
      end
    `,
  });
}

/** The columns that follow the deployed definition. */
function followingColumns(job: RecurringUpsert) {
  const { template } = job;

  return {
    queue: template.queue,
    priority: template.priority,
    max_attempts: template.maxAttempts,
    lifetime_ms: template.lifetimeMs,
    on_interrupt: template.onInterrupt,
    metadata: JSON.stringify(isDeclared(job) ? declaredMetadata : metadataWithFields(template)),
    limit_key: template.limitKey ?? null,
    failure_limit_key: template.failureLimitKey ?? null,
    subject: template.subject ?? null,
  };
}

/**
 * The keys in `metadata` of the template's fields that have no column. To releases before 2.0 they are ordinary labels,
 * which an upsert removes. Those releases recognize a declared schedule by its exact metadata, so it has none of them.
 */
const [passedKey, keepKey, refusedKey] = [
  'mikro-orm-jobs.passed',
  'mikro-orm-jobs.keep',
  'mikro-orm-jobs.refused',
] as const;

function metadataWithFields({ metadata, passed, keep, isRefused }: JobTemplate): object {
  return {
    ...metadata,
    [passedKey]: passed?.join(),
    [keepKey]: keep === 'everything' ? undefined : keep,
    [refusedKey]: isRefused && 'true',
  };
}

function fieldsInMetadata(
  stored: JobTemplate['metadata'],
): Pick<JobTemplate, 'metadata' | 'passed' | 'keep' | 'isRefused'> {
  const { [passedKey]: passed, [keepKey]: keep, [refusedKey]: refused, ...metadata } = stored ?? {};

  return {
    metadata: Object.keys(metadata).length === 0 ? null : Object.freeze(metadata),
    ...(passed !== undefined && { passed: followedOptions.filter(option => passed.split(',').includes(option)) }),
    ...((keep === 'job' || keep === 'nothing') && { keep }),
    ...(refused !== undefined && { isRefused: true }),
  };
}

/** Writes the template of a recurring job that this transaction has locked. */
export function reviseRecurring(t: Tables, job: RecurringJob, now: Micros): Command {
  return t.syntax.update({
    table: t.recurring,
    key,
    set: { ...followingColumns(job), updated_at: now },
    where: sql`scope_hash = ${scopeHash(job.scope)} and id = ${job.id}`,
    isOnlyCounted: true,
  });
}

/** The function `isDeclared` as a condition. */
const declared = sql`
  scope = '' and substr(id, 1, 9) = 'declared:' and coalesce(metadata, '') = ${JSON.stringify(declaredMetadata)}
`;

/** Deletes the recurring jobs of a scope that aren't in `ids`, except declared schedules (`isDeclared`). */
export function removeOtherRecurring(t: Tables, hash: string, ids: readonly string[]): Command<JobKeyRow> {
  const kept = t.syntax.rows(ids.length === 0 ? [['']] : ids.map(id => [id]));

  return t.syntax.delete({
    table: t.recurring,
    key,
    chosen: sql`select scope_hash, id from ${t.recurring} where scope_hash = ${hash} and id not in (${kept})`,
    where: sql`not (${declared})`,
  });
}

/** `chosen` doesn't read the table, because the snapshot of an application's transaction may lack the row. */
export function removeRecurring(t: Tables, hash: string, id: string): Command {
  return t.syntax.delete({ table: t.recurring, key, chosen: t.syntax.rows([[hash, id]]) });
}

export function readRecurring(t: Tables, hash: string, id: string): Statement<RecurringRow> {
  return sql`select ${recurringColumns}, ${lastJob(t)} from ${t.recurring} r where scope_hash = ${hash} and id = ${id}`;
}

export function readRecurringWithIds(t: Tables, hash: string, ids: readonly string[]): Statement<RecurringRow> {
  return sql`select ${recurringColumns} from ${t.recurring} where scope_hash = ${hash} ${oneOf(sql`id`, ids)}`;
}

export function listRecurring(t: Tables, hash: string): Statement<RecurringRow> {
  return sql`
    select ${recurringColumns}, ${lastJob(t)} from ${t.recurring} r
    where scope_hash = ${hash}
    order by case when next_fire_at is null then 1 else 0 end, next_fire_at, id
  `;
}

/** A keyset page of the recurring jobs of all scopes, in primary key order. */
export function pageOfRecurring(t: Tables, [hash, id]: RowKey, limit: number): Statement<RecurringRow> {
  return sql`
    select ${recurringColumns}, ${lastJob(t)} from ${t.recurring} r
    where ${t.syntax.compare(key, '>', [hash, id])}
    order by scope_hash, id
    limit ${limit}
  `;
}

/** Like `pageOfRecurring`. No index has these columns, so all pages together scan the table once. */
export function changedRecurring(
  t: Tables,
  { names, since }: RecurringChanges,
  [hash, id]: RowKey,
  limit: number,
): Statement<RecurringRow> {
  return sql`
    select ${recurringColumns} from ${t.recurring}
    where ${t.syntax.compare(key, '>', [hash, id])} and updated_at >= ${since} ${oneOf(sql`name`, names)}
    order by scope_hash, id
    limit ${t.syntax.limit(limit)}
  `;
}

export function recurringLanes(t: Tables) {
  return sql<
    TableRow<'recurring', 'queue' | 'name' | 'version' | 'next_fire_at'> &
      CountRow & { declared_id: string | null; refused: unknown }
  >`
    select queue, name, version, case when ${declared} then id end as declared_id,
      case when metadata like ${`%"${refusedKey}":%`} then 1 else 0 end as refused, count(*) as count,
      min(next_fire_at) as next_fire_at
    from ${t.recurring}
    where not paused and next_fire_at is not null
    group by 1, 2, 3, 4, 5
  `;
}

/**
 * The recurring jobs that fire next, due or not: the first that isn't due tells the executor when to query again. Uses
 * the index `durable_recurring_job_due`.
 */
export function nextRecurring(t: Tables, limit: number): Statement<RecurringRow> {
  return sql`
    select ${recurringColumns} from ${t.recurring}
    where not paused and next_fire_at is not null
    order by next_fire_at, scope_hash, id
    limit ${limit}
  `;
}

/** The cron expressions and time zones in use, each with its latest `next_fire_at`. */
export function farthestRecurring(t: Tables) {
  return sql<TableRow<'recurring', 'cron' | 'time_zone' | 'next_fire_at'>>`
    select cron, time_zone, max(next_fire_at) as next_fire_at from ${t.recurring}
    where not paused and next_fire_at is not null
    group by cron, time_zone
  `;
}

/**
 * Rewinds recurring jobs that were advanced too far by a process whose clock was ahead. Skips rows created after `now`,
 * because then it is this process's clock that is behind.
 */
export function rewindRecurring(t: Tables, { cron, timeZone, after, next }: PutBack, now: Micros): Command {
  const where = sql`
    cron = ${cron} and time_zone = ${timeZone} and next_fire_at > ${after} and not paused and created_at <= ${now}
  `;
  const chosen = sql`select scope_hash, id from ${t.recurring} where ${where}`;

  return t.syntax.update({ table: t.recurring, key, set: { next_fire_at: next }, chosen, where });
}

export function pauseRecurring(t: Tables, hash: string, id: string, now: Micros): Command {
  return t.syntax.update({
    table: t.recurring,
    key,
    set: { paused: true, updated_at: now },
    where: sql`scope_hash = ${hash} and id = ${id}`,
  });
}

/**
 * Resumes a recurring job. If it isn't paused, its next occurrence is kept: that may be due and must not be skipped.
 * Updates nothing if the cron expression or time zone changed after `next` was computed.
 */
export function resumeRecurring(
  t: Tables,
  hash: string,
  id: string,
  { cron, timeZone, next }: Resumption,
  now: Micros,
): Command {
  return t.syntax.update({
    table: t.recurring,
    key,
    set: {
      next_fire_at: sql`case when paused then coalesce(${next}, next_fire_at) else next_fire_at end`,
      paused: false,
      updated_at: now,
    },
    where: sql`scope_hash = ${hash} and id = ${id} and cron = ${cron} and time_zone = ${timeZone}`,
  });
}

/** Locks and returns a recurring job, to run it outside its schedule. The lock lasts until the transaction ends. */
export function lockRecurring(t: Tables, hash: string, id: string): Command<RecurringRow> {
  return t.syntax.update({
    table: t.recurring,
    key,
    set: { updated_at: sql`updated_at` },
    where: sql`scope_hash = ${hash} and id = ${id}`,
    returning: recurringColumns,
  });
}

/** Any one unfinished job that the recurring job has enqueued. */
export function activeOfRecurring(t: Tables, hash: string, id: string): Statement<SnapshotRow> {
  return sql`select ${snapshotColumns()} ${activeJobs(t, sql`${hash}`, sql`${id}`)} limit 1`;
}

/** Selects those of the recurring jobs that have an unfinished job. */
export function busyRecurring(t: Tables, keys: readonly RowKey[]) {
  return sql<JobKeyRow>`
    select asked.column1 as scope_hash, asked.column2 as id
    from (${t.syntax.rows(keys)}) as asked
    where ${t.syntax.exists(sql`select 1 ${activeJobs(t, sql`asked.column1`, sql`asked.column2`)}`)}
  `;
}

/**
 * Leaves out the refused jobs of a schedule that was corrected since, because a workflow would wait forever. Uses
 * `durable_job_recurring_active`. Without partial indexes, sharing one saves every job three index writes.
 */
function activeJobs(t: Tables, hash: Statement, id: Statement): Statement {
  return sql`
    from ${t.job} j ${t.syntax.useIndex('durable_job_dedupe')}
    where j.scope_hash = ${hash} and j.recurring_id = ${id} and j.finished_at is null
      ${t.syntax.indexPrefix('j.unique_hash is null and j.dedupe_hash is null')}
      and (${isRefusedRow} and (
        select r.name <> j.name or r.version <> j.version or r.payload <> j.payload
        from ${t.recurring} r where r.scope_hash = j.scope_hash and r.id = j.recurring_id
      )) is not true
  `;
}

function lastJob(t: Tables): Statement {
  return sql`${ofLastJob(t, 'state')} as last_state, ${ofLastJob(t, 'id')} as last_job_id`;
}

/** A column of the last job of the recurring job `r`. One that finished before the last firing had a deleted successor. */
function ofLastJob(t: Tables, column: 'state' | 'id'): Statement {
  return sql`(
    select case when j.finished_at < r.last_fire_at then null else j.${new Raw(column)} end
    from ${t.job} j ${t.syntax.useIndex('durable_job_recurring')}
    where j.scope_hash = r.scope_hash and j.recurring_id = r.id
    ${t.syntax.inIndexOrder('j.created_at desc')} limit 1
  )`;
}

export function toRecurringJob(row: RecurringRow): RecurringJob {
  const { metadata, retryPolicy, ...others } = storedFieldsOf(row.metadata, row.retry_policy);

  return {
    scope: row.scope,
    id: row.id,
    cron: row.cron,
    timeZone: row.time_zone,
    template: {
      scope: row.scope,
      name: row.name,
      version: row.version,
      payload: row.payload,
      queue: row.queue,
      priority: Number(row.priority),
      maxAttempts: Number(row.max_attempts),
      onInterrupt: row.on_interrupt,
      timeoutMs: numberOrNull(row.timeout_ms),
      retryPolicy,
      lifetimeMs: numberOrNull(row.lifetime_ms),
      ...fieldsInMetadata(metadata),
      ...limitKeysOf({ limitKey: row.limit_key, failureLimitKey: row.failure_limit_key }),
      ...(row.subject !== null && { subject: row.subject }),
    },
    missed: row.missed === 'all' ? { upTo: Number(row.missed_limit) } : row.missed,
    overlap: row.overlap,
    nextFireAt: numberOrNull(row.next_fire_at),
    lastFireAt: numberOrNull(row.last_fire_at),
    isPaused: Boolean(row.paused),
    lastState: row.last_state ?? null,
    lastJobId: row.last_job_id ?? null,
    ...others,
  };
}
