import { endedMemberStates } from '../../../core/job/steps/step-rules.ts';
import { isBatch } from '../dependencies/is-batch.ts';
import { stateOfParent } from '../dependencies/parents-of.ts';
import { list, sql, type Command, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** The scope hash and the id of a batch, as SQL expressions. */
export interface BatchKey {
  readonly scopeHash: Statement;
  readonly id: Statement;
}

/** Returns a row for each job that wasn't a member yet. */
export function insertMembers(t: Tables, scopeHash: string, batchId: string, ids: readonly string[]): Command {
  return t.syntax.insertNew({
    table: t.dependency,
    columns: ['scope_hash', 'job_id', 'parent_id'],
    rows: ids.map(id => [scopeHash, batchId, id]),
    returning: ['parent_id'],
  });
}

/** Counts the members by state. A deleted job that is still a member hadn't succeeded, and counts as cancelled. */
export function countMembers(t: Tables, batch: BatchKey): Statement {
  return sql`
    select state, count(*) as count
    from (
      select ${stateOfParent(t, 'cancelled')} as state
      from ${t.dependency} d ${t.syntax.useIndex('primary')}
      where ${isInBatch(t, batch)}
      order by d.job_id
    ) members
    group by state
  `;
}

/**
 * The probe: selects the pending member with the highest id. Generated ids ascend, so that one usually ends last, and
 * is the first row that is read.
 *
 * @param from the highest id to read
 */
export function pendingMember(t: Tables, batch: BatchKey, from?: Statement): Statement {
  return sql`
    select d.parent_id
    from ${t.dependency} d ${t.syntax.useIndex('primary')}
    where ${isInBatch(t, batch, from)} and ${stateOfParent(t, 'cancelled')} not in (${list(endedMemberStates)})
    order by d.job_id desc, d.parent_id desc
    limit 1
  `;
}

/**
 * The distinct `batch_id`s among `children` (see `SqlDialect.childrenOf`), and one null if there are jobs among them.
 */
export function batchesAmong(children: Statement): Statement {
  return sql`select distinct case when ${isBatch('c.job_id')} then c.job_id end as batch_id from (${children}) c`;
}

/**
 * A range of the primary key, to be read in its order. With an equality, the table's other index would provide the
 * order too, and without statistics PostgreSQL may read the whole scope through it.
 */
function isInBatch(t: Tables, { scopeHash, id }: BatchKey, from?: Statement): Statement {
  const isBelowEnd =
    from === undefined ? sql`d.job_id <= ${id}` : t.syntax.compare(['d.job_id', 'd.parent_id'], '<=', [id, from]);
  return sql`d.scope_hash = ${scopeHash} and d.job_id >= ${id} and ${isBelowEnd}`;
}
