import type { JobState } from '../../core/job/states.ts';
import { isMergeableRow } from './dedupe.ts';
import type { JobKeyRow, RowKey } from './job-row.ts';
import { Columns, Raw, sql, values, type Statement } from './statement.ts';
import { columnsOf, type Flag, type TableRows } from './table-rows.ts';
import type { Tables } from './tables.ts';

type Dependency = readonly [scopeHash: string, jobId: string, parentId: string];

const dependencyColumns = columnsOf('dependency', ['scope_hash', 'job_id', 'parent_id']);

/** Inserts the dependencies of jobs that this transaction has just inserted. */
export function insertDependencies(t: Tables, dependencies: readonly Dependency[]): Statement {
  return sql`insert into ${t.dependency} (${dependencyColumns}) ${values(dependencies)}`;
}

/**
 * Selects the dependencies whose parent doesn't exist, is deleted on success (`keep: 'nothing'`) or is mergeable.
 *
 * @param currentRead see `Run.currentRead`. Only for the parents that the snapshot lacks.
 */
export function missingParents(t: Tables, dependencies: readonly Dependency[], currentRead?: Raw) {
  // A subquery, because a join may compare each job with each dependency if the statistics show an empty table.
  const parent = sql`from ${t.job} p where p.scope_hash = wanted.scope_hash and p.id = wanted.parent_id`;
  const flaw = sql`case when p.keep = 'nothing' then 'unkept' when ${isMergeableRow('p')} then 'mergeable' else 'none' end`;
  const seen = sql`(select ${flaw} ${parent})`;
  const found = currentRead === undefined ? seen : sql`coalesce(${seen}, (select ${flaw} ${parent} ${currentRead}))`;

  return sql<TableRows['dependency'] & { flaw: 'unkept' | 'mergeable' | null }>`
    with wanted(scope_hash, job_id, parent_id) as (${t.syntax.rows(dependencies)})
    select wanted.scope_hash, wanted.job_id, wanted.parent_id, ${found} as flaw
    from wanted
    where coalesce(${found}, 'missing') <> 'none'
  `;
}

/**
 * The jobs that a job depends on and that haven't succeeded, with their states; the state is null for a deleted one.
 */
export function awaitedParents(t: Tables, scopeHash: string, id: string) {
  return sql<{ id: string; state: JobState | null }>`
    select d.parent_id as id, p.state
    from ${t.dependency} d left join ${t.job} p on p.scope_hash = d.scope_hash and p.id = d.parent_id
    where d.scope_hash = ${scopeHash} and d.job_id = ${id} and coalesce(p.state, '') <> 'succeeded'
  `;
}

/**
 * The `ParentsState` of the job `j`: `dead` if a parent failed, was cancelled or was deleted, `ready` if all parents
 * succeeded, otherwise `waiting`.
 *
 * @param currentRead see `Run.currentRead`. In an old snapshot, `waiting` may be outdated, but never `dead` or `ready`.
 */
export function parentsState(t: Tables, dependenciesBy: DependenciesBy, currentRead?: Raw): Statement {
  const parents = sql`select 1 ${dependenciesBy(t, 'job_id', { scopeHash: 'j.scope_hash', id: 'j.id' })}`;
  const state = (lock: Raw, ifDead = sql`'dead'`) => sql`
    case when (${parents} and ${stateOfParent(t, 'cancelled', currentRead)} in ('failed', 'cancelled') limit 1${lock}) = 1 then ${ifDead}
         when (${parents} and ${stateOfParent(t, '', currentRead)} <> 'succeeded' limit 1${lock}) = 1 then 'waiting'
         else 'ready' end
  `;
  if (currentRead === undefined) {
    return state(new Raw(''));
  }

  // A snapshot that has the job has its dependencies too. Locking them would delay other transactions' new children.
  // It may also have those of a deleted job with the same id, so `dead` is confirmed.
  const isInSnapshot = sql`(select s.created_at from ${t.job} s where s.scope_hash = j.scope_hash and s.id = j.id) = j.created_at`;
  const latest = state(new Raw(` ${currentRead.sql}`));
  return sql`case when ${isInSnapshot} then ${state(new Raw(''), latest)} else ${latest} end`;
}

/**
 * The state of the parent in dependency `d`. A subquery, because with a join and no statistics PostgreSQL reads all
 * jobs of the scope for each child.
 *
 * @param ofNone the state to assume for a deleted parent
 * @param currentRead confirms that a parent which is missing, failed or cancelled in the snapshot still is
 */
export function stateOfParent(t: Tables, ofNone: string, currentRead?: Raw): Statement {
  const state = sql`select p.state from ${t.job} p where p.scope_hash = d.scope_hash and p.id = d.parent_id`;

  return currentRead === undefined
    ? sql`coalesce((${state}), ${ofNone})`
    : sql`coalesce((${state} and p.state not in ('failed', 'cancelled')), (${state} ${currentRead}), ${ofNone})`;
}

/**
 * The keys of the `children` (see `SqlDialect.childrenOf`) that were cancelled because a parent didn't succeed. Sorted
 * by key, the order in which job rows are locked.
 *
 * @param currentRead see `Run.currentRead`. With it, all children are returned, because their states may be outdated.
 */
export function cancelledChildren(t: Tables, children: Statement, currentRead?: Raw) {
  if (currentRead !== undefined) {
    return sql<{
      id: string;
    }>`select job_id as id from (${children} ${currentRead}) c where not ${isBatch('c.job_id')} order by job_id`;
  }

  // A subquery, because with a join and no statistics PostgreSQL reads all jobs of the scope for each child.
  return sql<{ id: string }>`
    with candidates(scope_hash, id) as ${t.syntax.materialized} (${children})
    select c.scope_hash, c.id
    from candidates c
    where (
      select j.state = 'cancelled' and j.failure_reason = 'cancelled_by_parent'
      from ${t.job} j where j.scope_hash = c.scope_hash and j.id = c.id
    )
    order by c.scope_hash, c.id
  `;
}

/**
 * The `from` and `where` of a subquery for the dependencies `d` of a job of the enclosing query: on its parents
 * (`job_id`), or of its children. Further conditions follow with `and`. A derived table can't be correlated on MariaDB.
 */
export type DependenciesBy = (
  tables: Tables,
  by: 'job_id' | 'parent_id',
  columns: { readonly scopeHash: string; readonly id: string },
) => Statement;

/**
 * Whether the `job_id` of a dependency is a batch, whose members are stored as its parents. No job's id has a space.
 * Not a range, because most collations ignore spaces.
 */
export function isBatch(jobId: string): Raw {
  return new Raw(`(substr(${jobId}, 1, 6) = 'batch ')`);
}

/**
 * Whether a job has children (jobs that depend on it) or is a member of a batch. When any other job finishes, the
 * statements that continue those can be skipped.
 *
 * It reads the first entry of a range in the order of the index `durable_job_dependency_resolve`, so that PostgreSQL
 * uses it regardless of statistics. Otherwise, when a few parents have most of the children, it scans all dependencies
 * for each childless job (measured: 9 ms instead of 8 µs with 50,000 rows). The range has an upper bound because the
 * scan would also read the index entries of deleted rows after it, which remain while an old transaction is open.
 */
export function isParent(
  t: Tables,
  row: { readonly scopeHash: string; readonly id: string },
  condition = sql``,
): Statement {
  const [scopeHash, id] = [new Raw(row.scopeHash), new Raw(row.id)];

  const first = sql`
    select d.parent_id from ${t.dependency} d ${t.syntax.useIndex('durable_job_dependency_resolve')}
    where d.scope_hash = ${scopeHash} and ${t.syntax.seek('d.parent_id', id)}${condition}
    ${t.syntax.inIndexOrder('d.parent_id')} limit 1
  `;

  return t.syntax.isFirst(id, first);
}

export const asIsParent = new Columns<{ is_parent: Flag }>('as is_parent');

/** Those of the jobs that have children. */
export function parentsAmong(t: Tables, keys: readonly RowKey[]) {
  return sql<JobKeyRow>`
    select column1 as scope_hash, column2 as id
    from (${t.syntax.rows(keys)}) as asked
    where ${isParent(t, { scopeHash: 'asked.column1', id: 'asked.column2' }, sql` and not ${isBatch('d.job_id')}`)}
  `;
}

/**
 * The jobs that `resolveJobs` examines: those in `keys`, their children, or all awaiting jobs. It queues or cancels at
 * most `limit` of them.
 */
export type Candidates = { readonly limit: number } & (
  | { readonly of: 'keys' | 'children'; readonly keys: readonly RowKey[] }
  | { readonly of: 'all'; readonly keys?: undefined }
);

/**
 * Selects the keys of the jobs to resolve, that is, to queue or cancel according to their parents' states. Uses the
 * indexes `durable_job_dependency_resolve` and `durable_job_awaiting`.
 */
export function resolveCandidates(
  t: Tables,
  { of, keys }: Candidates,
  childrenOf: (tables: Tables, parents: readonly RowKey[]) => Statement,
): Statement {
  switch (of) {
    case 'keys':
      return t.syntax.rows(keys);
    case 'children':
      // As a candidate, a batch would have all its members read.
      return sql`select * from (${childrenOf(t, keys)}) c where not ${isBatch('c.job_id')}`;
    case 'all':
      return sql`select j.scope_hash, j.id from ${t.job} j where j.state = 'awaiting'`;
  }
}
