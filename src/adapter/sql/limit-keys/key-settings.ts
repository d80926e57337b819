import type { Micros } from '../../../core/basics/time.ts';
import type { KeyChange } from '../../../core/contracts/queries/limit-queries.ts';
import type { KeyPredicates } from '../claims/key-statements.ts';
import { Raw, sql, values, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** The predicate of the index `durable_job_key_set`. */
export const isConfigured = new Raw('(paused or max_running is not null or max_starts is not null)');

export function changeKey(t: Tables, key: string, change: KeyChange, actor: string | null, now: Micros): Statement {
  const { isPaused, concurrency, rate } = { isPaused: false, concurrency: null, rate: null, ...change };
  const changed = 'isPaused' in change ? ['paused'] : ['max_running', 'max_starts', 'period_ms'];

  return t.syntax.upsert({
    table: t.limitKey,
    key: ['limit_key'],
    columns: ['limit_key', 'paused', 'max_running', 'max_starts', 'period_ms', 'changed_by', 'updated_at'],
    rows: values([[key, isPaused, concurrency, rate?.max ?? null, rate?.perMs ?? null, actor, now]]),
    overwrite: [...changed, 'changed_by', 'updated_at'],
  });
}

/** The metadata of the executors that declare limits, most recently started first. */
export function limitMetadata(t: Tables, onlyActive: boolean): Statement {
  return sql`
    select metadata from ${t.executor}
    where ${onlyActive ? sql`state = 'active' and` : sql``} metadata like '%"limits"%'
    group by metadata
    order by max(started_at) desc, metadata
  `;
}

export function longestOverriddenPeriod(t: Tables, predicates: KeyPredicates): Statement {
  return sql`select max(period_ms) as period_ms from ${t.limitKey} ${t.syntax.useIndex('durable_job_key_set')} where ${predicates.isConfigured}`;
}

export function pageOfKeys(t: Tables, after: string, limit: Statement): Statement {
  return sql`select limit_key from ${t.limitKey} where limit_key > ${after} order by limit_key limit ${limit}`;
}

/**
 * Deletes the rows of a page of keys that have neither settings nor a job that is unfinished or interrupted. Starts with a
 * CTE because MikroORM 6 on SQLite returns no rows for a statement that starts with `delete`.
 *
 * @param lock skips the rows that a claim has locked, and rechecks the settings of the others
 */
export function deleteUnusedKeys(t: Tables, after: string, last: string, lock: Raw): Statement {
  const isInPage = sql`limit_key > ${after} and limit_key <= ${last}`;

  return sql`
    with unused as ${t.syntax.materialized} (
      select k.limit_key from ${t.limitKey} k
      where ${isInPage} and not ${isConfigured} and k.limit_key <> coalesce((
        select j.limit_key from ${t.job} j
        where j.limit_key >= k.limit_key and (j.finished_at is null or j.state = 'interrupted')
        order by j.limit_key limit 1
      ), '')
      ${lock}
    )
    delete from ${t.limitKey} where ${isInPage} and limit_key in (select limit_key from unused)
    returning limit_key
  `;
}
