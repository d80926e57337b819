import type { Micros } from '../../../core/basics/time.ts';
import type { StartQuestion } from '../../../core/contracts/queries/limit-queries.ts';
import { hasState } from '../has-state.ts';
import { sql, type Raw, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { unionOf } from './find-keys.ts';

/**
 * One row for each key, with its settings, its oldest job and its newest attempt as JSON arrays. Scalar subqueries keep
 * each a lookup under any statistics. Keys are compared with `>=`, so that only the key's index has the order: with `=`,
 * PostgreSQL may walk all jobs by creation time, or scan a table of keys that was empty when it was analyzed.
 */
export function keyStates(t: Tables, keys: readonly string[], jsonArray: Raw, startedUntil: Micros): Statement {
  return sql`
    with asked(limit_key) as (${t.syntax.rows(keys.map(key => [key]))})
    select asked.limit_key,
      (
        select cast(${jsonArray}(k.paused, k.max_running, k.max_starts, k.period_ms, k.changed_by, k.updated_at) as text)
        from (select * from ${t.limitKey} k where k.limit_key >= asked.limit_key order by k.limit_key limit 1) as k
        where k.limit_key = asked.limit_key
      ) as settings,
      (
        select count(*) from (
          select 1 from ${t.job} j
          where ${hasState('j.state', 'running')} and j.limit_key >= asked.limit_key and j.limit_key <= asked.limit_key
          order by j.limit_key
        ) as counted
      ) as running,
      (
        select cast(${jsonArray}(f.scope, f.id, f.queue, f.name, f.version, f.state, f.next_run_at) as text)
        from (
          select j.limit_key, j.scope, j.id, j.queue, j.name, j.version, j.state, j.next_run_at from ${t.job} j
          where j.limit_key >= asked.limit_key and (j.finished_at is null or j.state = 'interrupted')
          order by j.limit_key, j.created_at, j.scope_hash, j.id limit 1
        ) as f
        where f.limit_key = asked.limit_key
      ) as first_job,
      (
        select (
          select cast(${jsonArray}(j.name, j.version, coalesce(a.ended_at, a.started_at)) as text)
          from ${t.job} j where j.scope_hash = a.scope_hash and j.id = a.job_id
        )
        from ${t.attempt} a where a.limit_key = asked.limit_key and a.started_at <= ${startedUntil}
        order by a.started_at desc limit 1
      ) as last_attempt
    from asked
  `;
}

/** One row for each key, with a null `started_at` if it has no such start. Uses `durable_job_attempt_key`. */
export function nthNewestStarts(t: Tables, questions: readonly StartQuestion[]): Statement {
  return unionOf(
    questions.map(({ keys, n, after, until }, index) => {
      return sql`
        select cast(${index} as integer) as question, asked.column1 as limit_key, (
          select a.started_at from ${t.attempt} a
          where a.limit_key = asked.column1 and a.started_at > ${after} and a.started_at <= ${until}
          order by a.started_at desc limit 1 offset ${n - 1}
        ) as started_at
        from (${t.syntax.rows(keys.map(key => [key]))}) as asked
      `;
    }),
  );
}

/** Counts, up to `upTo`, the earlier due jobs with the lane and key of a queued job. Uses `durable_job_key_claim`. */
export function countBeforeInKey(t: Tables, scopeHash: string, id: string, now: Micros, upTo: number): Statement {
  return sql`
    select (
      select count(*) from (
        select 1 from ${t.job} j
        where j.queue = own.queue and j.name = own.name and j.version = own.version and j.priority = own.priority
          and ${hasState('j.state', 'queued')} and j.limit_key = own.limit_key
          and (j.limit_key, j.next_run_at, j.created_at) < (own.limit_key, own.next_run_at, own.created_at)
        limit ${t.syntax.limit(upTo)}
      ) as counted
    ) as count
    from ${t.job} own
    where own.scope_hash = ${scopeHash} and own.id = ${id} and ${hasState('own.state', 'queued')} and own.next_run_at <= ${now}
  `;
}
