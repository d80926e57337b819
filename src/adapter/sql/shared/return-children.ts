import type { Micros } from '../../../core/basics/time.ts';
import type { RowKey } from '../dialect.ts';
import type { Tables } from '../tables.ts';
import { Raw, sql, type Statement } from '../statement.ts';
import { afresh, clearedOf, type Budget } from './bring-jobs-back.ts';
import { deadParents, stateByParents } from './parents-of.ts';
import { resolveCandidates } from './resolve-candidates.ts';

/** Options for requeuing children along with their parents. */
export interface Returning {
  readonly budget: Budget;
  readonly actor: string | null;
  readonly now: Micros;
}

/**
 * Requeues the children of requeued jobs if they were cancelled by a parent. Handles one level: call it again with the
 * returned keys for the next. A child with another failed, cancelled or deleted parent is skipped, and is checked again
 * when that parent is requeued. The time spent cancelled counts neither as queue delay nor against the retry deadline.
 *
 * @param lock `SqlDialect.lock`
 */
export function returnChildren(
  t: Tables,
  parents: readonly RowKey[],
  { budget, actor, now }: Returning,
  lock: Statement,
): Statement {
  const wait = sql`case when next_run_at < ${now} then ${now} - next_run_at else 0 end`;

  return sql`
    with candidates(scope_hash, id) as (${resolveCandidates(t, { of: 'children', keys: parents, limit: Infinity })}),
    locked(scope_hash, id) as materialized (
      select j.scope_hash, j.id
      from (select distinct scope_hash, id from candidates) c
      cross join ${t.job} j
      where j.scope_hash = c.scope_hash and j.id = c.id and ${isCancelledWithParent}
      ${lock}
    )
    update ${t.job} as j
    set state = ${stateByParents(t, ...key)},
        next_run_at = next_run_at + ${wait},
        ${budget === 'fresh' ? afresh : sql`retry_until = retry_until + ${wait},`}
        ${clearedOf(actor)}
    where (scope_hash, id) in (select scope_hash, id from locked) and ${isCancelledWithParent}
      ${budget === 'rest' ? sql`and attempt_count < attempt_limit` : sql``}
      and not exists (${deadParents(t, ...key)})
    returning scope_hash, id, state
  `;
}

/** Counts the children of a job that were cancelled by a parent. */
export function countCancelledChildren(t: Tables, parent: RowKey): Statement {
  return sql`
    with candidates(scope_hash, id) as (${resolveCandidates(t, { of: 'children', keys: [parent], limit: Infinity })})
    select count(*) as count
    from candidates c cross join ${t.job} j
    where j.scope_hash = c.scope_hash and j.id = c.id and ${isCancelledWithParent}
  `;
}

const key = [new Raw('j.scope_hash'), new Raw('j.id')] as const;
/** Excludes explicitly cancelled jobs, which have a different failure reason. */
const isCancelledWithParent = sql`j.state = 'cancelled' and j.failure_reason = 'cancelled_by_parent'`;
