import type { Micros } from '../../../core/basics/clock.ts';
import { hasState } from '../conditions.ts';
import { resolveCandidates, stateOfParent, type Candidates, type DependenciesBy } from '../dependencies.ts';
import type { RowKey } from '../job-row.ts';
import { Raw, sql, values, type Statement } from '../statement.ts';
import { columnsOf } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import { hasKey, type LockWaitPolicy } from './locks.ts';

/**
 * The lock timeout. Ample for a settlement (the write of a parent's outcome) in progress; an application transaction
 * may lock a parent much longer.
 */
const longestWait = '2s';

/**
 * Increments the revision of the running jobs (parents) that the new jobs `children` depend on, so that a concurrent
 * settlement notices the children. Runs after the children commit and before their parents' states are read. It waits
 * for a settlement in progress, so that the later read of those states sees the outcome. A later settlement finds its
 * job changed and queues or cancels the children itself. No lock outlives the statement.
 */
export function touchParents(t: Tables, children: readonly RowKey[]): Statement {
  return sql`
    with children(scope_hash, id) as (${values(children)}),
    parents as materialized (
      select p.*
      from (
        select distinct d.scope_hash, d.parent_id
        from children c
        cross join lateral (${dependenciesBy(t, 'job_id', { scopeHash: 'c.scope_hash', id: 'c.id' })}) d
        order by d.scope_hash, d.parent_id
      ) d
      cross join lateral (
        select p.scope_hash, p.id from ${t.job} p
        where p.scope_hash = d.scope_hash and p.id = d.parent_id and ${hasState('p.state', 'running')}
        for update
      ) p
      where (select set_config('lock_timeout', ${longestWait}, true)) is not null
    )
    update ${t.job} j
    set revision = j.revision + 1
    from parents p
    where ${hasKey('j', 'p')}
  `;
}

const resolvedColumns = columnsOf('job', [
  'scope_hash', 'id', 'state', 'scope', 'name', 'version', 'queue', 'priority', 'dedupe_hash', 'limit_key',
], 'j'); // prettier-ignore

/**
 * Queues awaiting jobs whose parents have all succeeded. Cancels those with a failed, cancelled or deleted parent,
 * along with their awaiting descendants.
 *
 * This must be a separate statement after the one that finishes the parents: merged into that one, it would read the
 * parents' states from an old snapshot (measured: 733 of 1,600 children were left awaiting). It locks no parent,
 * because one slow transaction there would block everything behind it.
 *
 * Every table is read by key, in a subquery for each row. As joins, these reads are quadratic if the statistics show
 * few awaiting jobs or an empty table.
 */
export function resolveJobs(t: Tables, candidates: Candidates, now: Micros, lockWaitPolicy: LockWaitPolicy) {
  return sql`
    with recursive
    candidates(scope_hash, id) as materialized (${resolveCandidates(t, candidates, childrenOf)}),
    verdicts as materialized (
      select v.*
      from (select distinct scope_hash, id from candidates order by scope_hash, id) c
      cross join lateral (
        select scope_hash, job_id as id,
               max((state in ('failed', 'cancelled'))::int) as is_dead, min((state = 'succeeded')::int) as is_ready
        from (
          select d.scope_hash, d.job_id, ${stateOfParent(t, 'cancelled')} as state
          from (${dependenciesBy(t, 'job_id', { scopeHash: 'c.scope_hash', id: 'c.id' })}) d
          offset 0
        ) parents
        group by scope_hash, job_id
      ) v
      where (select j.state from ${t.job} j where j.scope_hash = c.scope_hash and j.id = c.id) = 'awaiting'
        and (v.is_dead = 1 or v.is_ready = 1)
      limit ${candidates.limit}
    ),
    dead(scope_hash, id) as (
      select scope_hash, id from verdicts where is_dead = 1
      union
      select d.scope_hash, d.job_id
      from dead
      cross join lateral (${dependenciesBy(t, 'parent_id', { scopeHash: 'dead.scope_hash', id: 'dead.id' })}) d
      where (select j.state from ${t.job} j where j.scope_hash = dead.scope_hash and j.id = d.job_id) = 'awaiting'
    ),
    decided(scope_hash, id, new_state) as (
      select scope_hash, id, 'cancelled' from dead
      union all
      select scope_hash, id, 'queued' from verdicts where is_ready = 1
    ),
    locked as materialized (
      select d.*, j.state
      from (select * from decided order by scope_hash, id) d
      cross join lateral (
        select j.state from ${t.job} j where j.scope_hash = d.scope_hash and j.id = d.id for update ${lockWaitPolicy}
      ) j
    )
    update ${t.job} j
    set state = l.new_state,
        failure_reason = case when l.new_state = 'cancelled' then 'cancelled_by_parent' end,
        finished_at = case when l.new_state = 'cancelled' then ${now}::bigint end,
        next_run_at = greatest(j.next_run_at, ${now}::bigint),
        retry_until = j.retry_until + greatest(${now}::bigint - j.next_run_at, 0),
        unique_hash = case when l.new_state = 'queued' then j.unique_hash end,
        revision = j.revision + 1
    from locked l
    where ${hasKey('j', 'l')} and l.state = 'awaiting'
    returning ${resolvedColumns}
  `;
}

/** The keys of the jobs that depend on `parents`, each once. `lateral` forces a lookup for each parent. */
export function childrenOf(t: Tables, parents: readonly RowKey[]): Statement {
  return sql`
    select distinct d.scope_hash, d.job_id
    from (${values(parents)}) as parents
    cross join lateral (${dependenciesBy(t, 'parent_id', { scopeHash: 'parents.column1', id: 'parents.column2' })}) d
  `;
}

type Side = Parameters<DependenciesBy>[1];
type OuterJob = Parameters<DependenciesBy>[2];

const allColumns = sql`d.scope_hash, d.job_id, d.parent_id`;

/**
 * A subquery for the dependencies of a job of the enclosing query: on its parents (`job_id`), or of its children
 * (`parent_id`).
 *
 * If a few large batches or parents have most of the rows, PostgreSQL expects many for every job, and JIT-compiles the
 * statement. A null limit removes no row, but each one that the planner can't evaluate divides its estimate by ten.
 */
export function dependenciesBy(t: Tables, by: Side, job: OuterJob, columns = allColumns): Statement {
  return sql`select * from (${indexRange(t, by, job, columns)} limit (select null::int)) d limit (select null::int)`;
}

/** Has no limit, so that the caller's conditions reach the index scan. */
export const fromDependencies: DependenciesBy = (t, by, job) => sql`from (${indexRange(t, by, job)}) d where true`;

/**
 * Both indexes of the table contain both columns. If the statistics show an empty table, PostgreSQL costs them alike,
 * and may read the whole scope through the wrong one. So this asks for a range in the order of the right one; an
 * equality would make the order redundant. `any` restores the row estimate of an equality, without which large tables
 * trigger JIT compilation.
 */
function indexRange(t: Tables, by: Side, job: OuterJob, columns = allColumns): Statement {
  const [column, scopeHash, id] = [new Raw(`d.${by}`), new Raw(job.scopeHash), new Raw(job.id)];

  return sql`
    select ${columns} from ${t.dependency} d
    where d.scope_hash = ${scopeHash} and ${column} between ${id} and ${id} and ${column} = any(array[${id}])
    order by ${column}
  `;
}

/** Deletes the dependencies of these jobs on their parents. `lateral` forces a lookup for each job. */
export function deleteDependencies(t: Tables, jobs: readonly RowKey[]): Statement {
  const ofJob = dependenciesBy(t, 'job_id', { scopeHash: 'jobs.column1', id: 'jobs.column2' }, sql`d.ctid`);

  return sql`
    delete from ${t.dependency}
    where ctid = any(array(select d.ctid from (${values(jobs)}) as jobs cross join lateral (${ofJob}) d))
  `;
}
