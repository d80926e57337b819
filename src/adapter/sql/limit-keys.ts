import type { Micros } from '../../core/basics/clock.ts';
import type { KeyChange, KeySearch, StartQuestion } from '../../core/contracts/limits.ts';
import type {
  DueKeyRow,
  KeyFragments,
  KeyPredicates,
  KeyStatements,
  KeyStateRow,
  NewestJobRow,
  NthStartRow,
} from './claims/key-statements.ts';
import { scanKeys, sweepLanes } from './claims/keyed.ts';
import type { LaneKey } from './dialect.ts';
import { hasState } from './conditions.ts';
import { list, Raw, sql, values, type Statement } from './statement.ts';
import { newestStart, ofSuspendedHolder } from './steps.ts';
import { joined, unionAll } from './syntax.ts';
import { columnsOf, type CountRow, type Numeric, type TableRow } from './table-rows.ts';
import type { Tables } from './tables.ts';

/** The statements that PostgreSQL and SQLite share. They need partial indexes, and correlated subqueries that seek. */
export function standardKeyStatements(fragments: KeyFragments): Omit<KeyStatements, 'lockKeys' | 'claimJobs'> {
  return {
    scanKeys: (t, scan) => scanKeys(t, fragments, scan),
    sweepLanes: (t, lanes, jobs, now) => sweepLanes(t, fragments, lanes, jobs, now),
    newestOfLimitKeys,
    suspendedHolders,
    keyStates: (t, keys, startedUntil) => keyStates(t, keys, fragments.jsonArray, startedUntil),
    nthNewestStarts,
    dueKeys,
    countBeforeInKey,
    deleteUnusedKeys: (t, after, last) => deleteUnusedKeys(t, after, last, fragments.keyLock),
    predicates: {
      isConfigured,
      isRunning: hasState('j.state', 'running'),
      isIndexedStart: new Raw('length(limit_key) > 0'),
    },
  };
}

/**
 * The most running jobs, starts or interrupted jobs that a statement reads. On MySQL and MariaDB, `jobs.limits.list()`
 * therefore finds rate-limited keys without due jobs only among this many newest attempts of all jobs.
 */
const examined = 10_000;
/** The most keys that are taken from the newest starts. */
const maxStartedKeys = 1000;

/** The keys of a search, which selects at least one set. They are sorted here, because `after` needs the collation. */
export function findKeys(t: Tables, predicates: KeyPredicates, search: KeySearch) {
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

  return sql<{ limit_key: string }>`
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
function dueKeys(t: Tables, lanes: readonly LaneKey[], now: Micros, limit: number): Statement<DueKeyRow> {
  return unionOf(
    lanes.flatMap(({ queue, name, version, priority }, index) => {
      const lane = sql`cast(${index} as integer) as lane`;
      const inLane = sql`
        ${t.job} j where j.queue = ${queue} and j.name = ${name} and j.version = ${version} and j.priority = ${priority}
      `;
      const jobs = sql`${inLane} and ${hasState('j.state', 'queued')}`;

      return [
        sql<DueKeyRow>`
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
        sql<DueKeyRow>`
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
export function interruptedKeys(t: Tables, names: readonly string[], limit: number) {
  return sql<{ limit_key: string; since: Numeric }>`
    select limit_key, min(finished_at) as since from (
      select j.name, j.limit_key, j.finished_at from ${t.job} j ${t.syntax.useIndex('durable_job_finished')}
      where j.state = 'interrupted' and j.finished_at is not null
      order by j.finished_at desc limit ${t.syntax.limit(examined)}
    ) as interrupted
    where name in (${list(names)}) and limit_key <> ''
    group by limit_key
    order by since, limit_key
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
function unionOf<R>(queries: ReadonlyArray<Statement<R>>): Statement<R> {
  return unionAll(queries.map(query => sql<R>`select * from (${query}) as part`));
}

/** The predicate of the index `durable_job_key_set`. */
export const isConfigured = new Raw('(paused or max_running is not null or max_starts is not null)');

export function changeKey(t: Tables, key: string, change: KeyChange, actor: string | null, now: Micros): Statement {
  const { isPaused, concurrency, rate } = { isPaused: false, concurrency: null, rate: null, ...change };
  const changed = 'isPaused' in change ? (['paused'] as const) : (['max_running', 'max_starts', 'period_ms'] as const);

  return t.syntax.upsert({
    table: t.limitKey,
    key: ['limit_key'],
    columns: ['limit_key', 'paused', 'max_running', 'max_starts', 'period_ms', 'changed_by', 'updated_at'],
    rows: values([[key, isPaused, concurrency, rate?.max ?? null, rate?.perMs ?? null, actor, now]]),
    overwrite: [...changed, 'changed_by', 'updated_at'],
  });
}

/** The metadata of the executors that declare limits, most recently started first. */
export function limitMetadata(t: Tables, onlyActive: boolean) {
  return sql`
    select ${columnsOf('executor', ['metadata'])} from ${t.executor}
    where ${onlyActive ? sql`state = 'active' and` : sql``} metadata like '%"limits"%'
    group by metadata
    order by max(started_at) desc, metadata
  `;
}

export function longestOverriddenPeriod(t: Tables, predicates: KeyPredicates) {
  return sql<{
    period_ms: Numeric | null;
  }>`select max(period_ms) as period_ms from ${t.limitKey} ${t.syntax.useIndex('durable_job_key_set')} where ${predicates.isConfigured}`;
}

export function pageOfKeys(t: Tables, after: string, limit: Statement) {
  return sql`select ${columnsOf('limitKey', ['limit_key'])} from ${t.limitKey} where limit_key > ${after} order by limit_key limit ${limit}`;
}

/**
 * Deletes the rows of a page of keys that have neither settings nor a job that is unfinished or interrupted. Starts with a
 * CTE because MikroORM 6 on SQLite returns no rows for a statement that starts with `delete`.
 *
 * @param lock skips the rows that a claim has locked, and rechecks the settings of the others
 */
function deleteUnusedKeys(t: Tables, after: string, last: string, lock: Raw): Statement {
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

/**
 * One row for each key, with its settings, its oldest job and its newest attempt as JSON arrays. Scalar subqueries keep
 * each a lookup under any statistics. Keys are compared with `>=`, so that only the key's index has the order: with `=`,
 * PostgreSQL may walk all jobs by creation time, or scan a table of keys that was empty when it was analyzed.
 */
function keyStates(t: Tables, keys: readonly string[], jsonArray: Raw, startedUntil: Micros) {
  return sql<KeyStateRow>`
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
function nthNewestStarts(t: Tables, questions: readonly StartQuestion[]): Statement<NthStartRow> {
  return unionOf(
    questions.map(({ keys, n, after, until }, index) => {
      return sql<NthStartRow>`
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
function countBeforeInKey(t: Tables, scopeHash: string, id: string, now: Micros, upTo: number) {
  return sql<CountRow>`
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

/**
 * The creation time of the newest unfinished or interrupted job of each limit key, or null, at one lookup in
 * `durable_job_key_order` per key. With `=` instead of `between`, the planner may expect few jobs and sort them all, or
 * walk the listing index.
 */
function newestOfLimitKeys(t: Tables, keys: readonly string[]) {
  return sql<NewestJobRow>`
    with wanted(limit_key) as (${t.syntax.rows(keys.map(key => [key]))})
    select wanted.limit_key, (
      select j.created_at from ${t.job} j
      where j.limit_key between wanted.limit_key and wanted.limit_key
        and j.limit_key is not null and (j.finished_at is null or j.state = 'interrupted')
      order by j.limit_key desc, j.created_at desc
      limit 1
    ) as created_at
    from wanted
  `;
}

/** The suspended workflows that hold these keys if they are ordered. */
export function suspendedHolders(t: Tables, keys: readonly string[], startedAt = newestStart(t, sql`k.limit_key`)) {
  const columns = ['scope', 'id', 'queue', 'name', 'version', 'state', 'next_run_at'] as const;
  const ofHolder = (column: string) =>
    sql`${ofSuspendedHolder(t, sql`asked.limit_key`, sql`j.${new Raw(column)}`, sql`asked.started_at`)} as ${new Raw(column)}`;

  return sql<TableRow<'job', (typeof columns)[number]> & { limit_key: string }>`
    with k(limit_key) as (${t.syntax.rows(keys.map(key => [key]))}),
    asked as (select distinct k.limit_key, ${startedAt} as started_at from k)
    select asked.limit_key, ${joined(columns.map(ofHolder), ', ')}
    from asked where ${ofSuspendedHolder(t, sql`asked.limit_key`, sql`1`, sql`asked.started_at`)} = 1
  `;
}

/**
 * Counts the queued and awaiting jobs among the first `limit` unfinished ones of each key, and how many it has read. Without
 * the order, PostgreSQL scans the table for a frequent key.
 */
export function keyBacklogs(t: Tables, keys: readonly string[], limit: number) {
  return unionOf(keys.map((key, index) => keyBacklog(t, key, index, limit)));
}

function keyBacklog(t: Tables, key: string, index: number, limit: number) {
  return sql<{ asked: Numeric; examined: Numeric; waiting: Numeric }>`
    select ${new Raw(String(index))} as asked, count(*) as examined,
      count(case when state in ('queued', 'awaiting') then 1 end) as waiting
    from (
      select j.state from ${t.job} j ${t.syntax.useIndex('durable_job_key_order')}
      where ${t.syntax.seek('j.limit_key', sql`${key}`)} and (j.finished_at is null or j.state = 'interrupted')
        ${t.syntax.indexPrefix(`j.state in ('queued', 'awaiting')`)}
      ${t.syntax.inIndexOrder('j.limit_key, j.created_at')} limit ${t.syntax.limit(limit)}
    ) first_jobs
  `;
}
