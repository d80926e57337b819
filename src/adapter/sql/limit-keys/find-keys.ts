import type { Micros } from '../../../core/basics/time.ts';
import type { KeySearch } from '../../../core/contracts/queries/limit-queries.ts';
import type { KeyPredicates } from '../claims/key-statements.ts';
import type { LaneKey } from '../dialect.ts';
import { hasState } from '../has-state.ts';
import { list, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** The most running jobs, starts or interrupted jobs that a statement reads. */
const examined = 10_000;
/** The most keys that are taken from the newest starts. */
const maxStartedKeys = 1000;

/** The keys of a search, which selects at least one set. They are sorted here, because `after` needs the collation. */
export function findKeys(t: Tables, predicates: KeyPredicates, search: KeySearch): Statement {
  const { after, keys, configured, minRunning, startedAfter } = search;
  const { isConfigured, isRunning, isIndexedStart } = predicates;
  const sets = [
    keys.length > 0 && sql`select column1 as limit_key from (${t.syntax.rows(keys.map(key => [key]))}) as given`,
    configured !== undefined &&
      sql`
        select limit_key from ${t.limitKey} ${t.syntax.useIndex('durable_job_key_set')}
        where ${isConfigured} and limit_key > ${after}
        order by limit_key limit ${t.syntax.limit(configured)}
      `,
    minRunning !== undefined &&
      sql`
        select limit_key from ${firstRows(
          t,
          examined,
          sql`
          select j.limit_key from ${t.job} j ${t.syntax.useIndex('durable_job_key_order')}
          where ${isRunning} and j.limit_key > ${after}
          order by j.limit_key
        `,
        )} as running
        group by limit_key having count(*) >= ${minRunning}
      `,
    startedAfter !== undefined &&
      sql`
        select limit_key from ${firstRows(
          t,
          examined,
          sql`
          select limit_key from ${t.attempt} ${t.syntax.useIndex('durable_job_attempt_keyed')}
          where ${isIndexedStart} and started_at > ${startedAfter}
          order by started_at desc
        `,
        )} as newest
        where limit_key > ${after}
        group by limit_key order by count(*) desc, limit_key limit ${maxStartedKeys}
      `,
  ];

  return sql`
    select distinct limit_key from (${unionOf(sets.filter(set => set !== false))}) as found
    where limit_key > ${after}
    order by limit_key
  `;
}

/**
 * Keys with due jobs, and the first due time of each. `lane` is the position in `lanes`. It takes the keys of each
 * lane's oldest `limit` jobs, and its first `limit` keys by a skip scan of `durable_job_key_claim`, which reaches past
 * the backlog of a full key.
 */
export function dueKeys(t: Tables, lanes: readonly LaneKey[], now: Micros, limit: number): Statement {
  return unionOf(
    lanes.flatMap(({ queue, name, version, priority }, index) => {
      const lane = sql`cast(${index} as integer) as lane`;
      const inLane = sql`
        ${t.job} j where j.queue = ${queue} and j.name = ${name} and j.version = ${version} and j.priority = ${priority}
      `;
      const jobs = sql`${inLane} and ${hasState('j.state', 'queued')}`;

      return [
        sql`
          select ${lane}, limit_key, min(next_run_at) as first_due_at from ${firstRows(
            t,
            limit,
            sql`
            select j.limit_key, j.next_run_at from ${inLane} and j.state = 'queued' and j.next_run_at <= ${now}
            order by j.next_run_at
          `,
          )} as oldest
          group by limit_key
        `,
        sql`
          with recursive turn(limit_key, n) as (
            select (select j.limit_key from ${jobs} and j.limit_key >= '' order by j.limit_key limit 1), 1
            union all
            select (select j.limit_key from ${jobs} and j.limit_key > turn.limit_key order by j.limit_key limit 1), n + 1
            from turn where turn.limit_key is not null and n < ${limit}
          )
          select * from (
            select ${lane}, limit_key, (
              select j.next_run_at from ${jobs} and j.limit_key >= turn.limit_key order by j.limit_key, j.next_run_at limit 1
            ) as first_due_at
            from turn where limit_key is not null
          ) as firsts
          where first_due_at <= ${now}
        `,
      ];
    }),
  );
}

/** The keys of the most recently interrupted jobs with these names. Uses `durable_job_finished`. */
export function interruptedKeys(t: Tables, names: readonly string[], limit: number): Statement {
  return sql`
    select distinct limit_key from (
      select j.name, j.limit_key from ${t.job} j ${t.syntax.useIndex('durable_job_finished')}
      where j.state = 'interrupted' and j.finished_at is not null
      order by j.finished_at desc limit ${t.syntax.limit(examined)}
    ) as interrupted
    where name in (${list(names)}) and limit_key <> ''
    order by limit_key
    limit ${limit}
  `;
}

/**
 * The inner limit keeps the index scan under any statistics. The outer one keeps the estimated cost, which is otherwise
 * a tenth of the table's, below the threshold of JIT compilation.
 */
function firstRows(t: Tables, count: number, ordered: Statement): Statement {
  return sql`(select * from (${ordered} limit ${t.syntax.limit(count)}) as scanned limit ${count})`;
}

/** Wraps each query, because SQLite allows `order by`, `limit` and `with` only for a whole union. */
export function unionOf(queries: readonly Statement[]): Statement {
  return queries.map(query => sql`select * from (${query}) as part`).reduce((all, one) => sql`${all} union all ${one}`);
}
