import type { PutBack, RecurringUpsert, Resumption } from '../../../core/contracts/recurring-store.ts';
import { declaredMetadata } from '../../../core/recurring/declared-schedule.ts';
import { scopeHash } from '../../../core/job/scope.ts';
import type { Micros } from '../../../core/basics/time.ts';
import { snapshotColumns } from '../job-columns.ts';
import type { RowKey } from '../job-row.ts';
import { oneOf } from '../one-of.ts';
import type { Tables } from '../tables.ts';
import { Raw, sql, type Statement } from '../statement.ts';

export const recurringColumns = new Raw(
  `scope_hash, id, scope, cron, time_zone, name, version, payload, queue, priority, max_attempts, timeout_ms, retry_policy,
   lifetime_ms, on_interrupt, metadata, missed, missed_limit, overlap, next_fire_at, last_fire_at, paused,
   limit_key, failure_limit_key`,
);

/**
 * The new `last_fire_at` in `advanceRecurring`, whose row `advanced` has the new values. It never decreases, so an
 * occurrence fired early by a process whose clock is ahead remains the last one until its time has passed.
 */
export const lastFired = new Raw(
  `case when last_fire_at > advanced.new_last then last_fire_at else coalesce(advanced.new_last, last_fire_at) end`,
);

/**
 * Inserts a recurring job or overwrites its settings. It keeps `last_fire_at`, and also `next_fire_at` if cron
 * expression and time zone are unchanged, so an upsert can't move `next_fire_at` back to an occurrence that has just
 * been fired.
 */
export function upsertRecurring(t: Tables, job: RecurringUpsert, now: Micros): Statement {
  const { template, missed } = job;

  return sql`
    insert into ${t.recurring} as r (
      scope_hash, id, scope, cron, time_zone, name, version, payload, queue, priority, max_attempts, timeout_ms, retry_policy,
      lifetime_ms, on_interrupt, metadata, missed, missed_limit, overlap, next_fire_at, paused, created_at, updated_at,
      limit_key, failure_limit_key
    )
    values (
      ${scopeHash(job.scope)}, ${job.id}, ${job.scope}, ${job.cron}, ${job.timeZone}, ${template.name}, ${template.version},
      ${template.payload}, ${template.queue}, ${template.priority}, ${template.maxAttempts}, ${template.timeoutMs},
      ${template.retryPolicy === null ? null : JSON.stringify(template.retryPolicy)}, ${template.lifetimeMs},
      ${template.onInterrupt}, ${template.metadata === null ? null : JSON.stringify(template.metadata)},
      ${typeof missed === 'string' ? missed : 'all'}, ${typeof missed === 'string' ? null : missed.upTo}, ${job.overlap},
      ${job.nextFireAt}, ${false}, ${now}, ${now}, ${template.limitKey ?? null}, ${template.failureLimitKey ?? null}
    )
    on conflict (scope_hash, id) do update
    set cron = excluded.cron, time_zone = excluded.time_zone, name = excluded.name, version = excluded.version,
        payload = excluded.payload, queue = excluded.queue, priority = excluded.priority,
        max_attempts = excluded.max_attempts, timeout_ms = excluded.timeout_ms, retry_policy = excluded.retry_policy,
        lifetime_ms = excluded.lifetime_ms, on_interrupt = excluded.on_interrupt, metadata = excluded.metadata,
        missed = excluded.missed, missed_limit = excluded.missed_limit, overlap = excluded.overlap,
        limit_key = excluded.limit_key, failure_limit_key = excluded.failure_limit_key,
        next_fire_at = case
          when r.cron = excluded.cron and r.time_zone = excluded.time_zone then coalesce(r.next_fire_at, excluded.next_fire_at)
          else excluded.next_fire_at
        end,
        updated_at = excluded.updated_at
  `;
}

/** Deletes the recurring jobs of a scope that aren't in `ids`, except declared schedules (`isDeclared`). */
export function removeOtherRecurring(t: Tables, hash: string, ids: readonly string[]): Statement {
  return sql`
    with kept(id) as (${t.syntax.rows(ids.length === 0 ? [['']] : ids.map(id => [id]))})
    delete from ${t.recurring}
    where scope_hash = ${hash} and id not in (select id from kept)
      and not (scope = '' and substr(id, 1, 9) = 'declared:' and coalesce(metadata, '') = ${JSON.stringify(declaredMetadata)})
    returning id
  `;
}

/** Starts with a CTE because MikroORM 6 on SQLite returns no rows for a statement that starts with `delete`. */
export function removeRecurring(t: Tables, hash: string, id: string): Statement {
  return sql`
    with removed(scope_hash, id) as (${t.syntax.rows([[hash, id]])})
    delete from ${t.recurring}
    where (scope_hash, id) in (select scope_hash, id from removed)
    returning id
  `;
}

export function readRecurring(t: Tables, hash: string, id: string): Statement {
  return sql`select ${recurringColumns}, ${lastJob(t)} from ${t.recurring} r where scope_hash = ${hash} and id = ${id}`;
}

export function readRecurringWithIds(t: Tables, hash: string, ids: readonly string[]): Statement {
  return sql`select ${recurringColumns} from ${t.recurring} where scope_hash = ${hash} ${oneOf(sql`id`, ids)}`;
}

export function listRecurring(t: Tables, hash: string): Statement {
  return sql`
    select ${recurringColumns}, ${lastJob(t)} from ${t.recurring} r
    where scope_hash = ${hash}
    order by case when next_fire_at is null then 1 else 0 end, next_fire_at, id
  `;
}

/** A keyset page of the recurring jobs of all scopes, in primary key order. */
export function pageOfRecurring(t: Tables, [hash, id]: RowKey, limit: number): Statement {
  return sql`
    select ${recurringColumns}, ${lastJob(t)} from ${t.recurring} r
    where (scope_hash, id) > (${hash}, ${id})
    order by scope_hash, id
    limit ${limit}
  `;
}

/**
 * The recurring jobs that fire next, due or not: the first that isn't due tells the executor when to query again. Uses
 * the index `durable_recurring_job_due`.
 */
export function nextRecurring(t: Tables, limit: number): Statement {
  return sql`
    select ${recurringColumns} from ${t.recurring}
    where not paused and next_fire_at is not null
    order by next_fire_at, scope_hash, id
    limit ${limit}
  `;
}

/** The cron expressions and time zones in use, each with its latest `next_fire_at`. */
export function farthestRecurring(t: Tables): Statement {
  return sql`
    select cron, time_zone, max(next_fire_at) as next_fire_at from ${t.recurring}
    where not paused and next_fire_at is not null
    group by cron, time_zone
  `;
}

/**
 * Rewinds recurring jobs that were advanced too far by a process whose clock was ahead. Skips rows created after `now`,
 * because then it is this process's clock that is behind.
 */
export function rewindRecurring(t: Tables, { cron, timeZone, after, next }: PutBack, now: Micros): Statement {
  return sql`
    update ${t.recurring} set next_fire_at = ${next}
    where cron = ${cron} and time_zone = ${timeZone} and next_fire_at > ${after} and not paused and created_at <= ${now}
    returning id
  `;
}

export function pauseRecurring(t: Tables, hash: string, id: string, now: Micros): Statement {
  return sql`
    update ${t.recurring} set paused = ${true}, updated_at = ${now}
    where scope_hash = ${hash} and id = ${id}
    returning id
  `;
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
): Statement {
  return sql`
    update ${t.recurring}
    set next_fire_at = case when paused then coalesce(${next}, next_fire_at) else next_fire_at end,
        paused = ${false}, updated_at = ${now}
    where scope_hash = ${hash} and id = ${id} and cron = ${cron} and time_zone = ${timeZone}
    returning id
  `;
}

/** Locks and returns a recurring job, to run it outside its schedule. The lock lasts until the transaction ends. */
export function lockRecurring(t: Tables, hash: string, id: string): Statement {
  return sql`
    update ${t.recurring} set updated_at = updated_at
    where scope_hash = ${hash} and id = ${id}
    returning ${recurringColumns}
  `;
}

/** Any one unfinished job that the recurring job has enqueued. Uses the index `durable_job_recurring_active`. */
export function activeOfRecurring(t: Tables, hash: string, id: string): Statement {
  return sql`
    select ${snapshotColumns()} from ${t.job}
    where scope_hash = ${hash} and recurring_id = ${id} and finished_at is null
    limit 1
  `;
}

/** Selects those of the recurring jobs that have an unfinished job. Uses the index `durable_job_recurring_active`. */
export function busyRecurring(t: Tables, keys: readonly RowKey[]): Statement {
  return sql`
    select asked.column1 as scope_hash, asked.column2 as id
    from (${t.syntax.rows(keys)}) as asked
    where exists (
      select 1 from ${t.job} j
      where j.scope_hash = asked.column1 and j.recurring_id = asked.column2 and j.finished_at is null
    )
  `;
}

function lastJob(t: Tables): Statement {
  return sql`${ofLastJob(t, 'state')} as last_state, ${ofLastJob(t, 'id')} as last_job_id`;
}

/** A column of the newest job that the recurring job `r` has enqueued. Uses the index `durable_job_recurring`. */
function ofLastJob(t: Tables, column: 'state' | 'id'): Statement {
  return sql`(
    select j.${new Raw(column)} from ${t.job} j
    where j.scope_hash = r.scope_hash and j.recurring_id = r.id
    order by j.created_at desc limit 1
  )`;
}
