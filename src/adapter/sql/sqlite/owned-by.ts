import type { Tables } from '../tables.ts';
import type { AttemptKeyRow } from '../attempt-rows.ts';
import { isParent } from '../shared/is-parent.ts';
import { sql, type Statement } from '../statement.ts';
import { jsonRows } from './json-rows.ts';
import { columnOf } from './record-owned.ts';
import { hasState } from '../has-state.ts';

/** The `from`, `where` and `returning` clauses for an update of the jobs that the attempts still own. */
export function ownedBy(t: Tables, attempts: readonly AttemptKeyRow[]): Statement {
  return sql`
    from (
      select r.scope_hash as o_scope_hash, r.id as o_id, r.ordinal as o_ordinal, r.token as o_token
      from ${jsonRows(attempts, ['scope_hash', 'id', 'ordinal', 'token'])} as r
    ) as o
    where scope_hash = o.o_scope_hash and id = o.o_id and ${hasState('state', 'running')} and attempt_token = o.o_token and attempt_count = o.o_ordinal
    ${movedJobs(t)}
  `;
}

export function movedJobs(t: Tables): Statement {
  const key = { scopeHash: columnOf(t.job, 'scope_hash'), id: columnOf(t.job, 'id') };
  return sql`returning scope_hash, id, state, ${isParent(t, key)} as is_parent`;
}
