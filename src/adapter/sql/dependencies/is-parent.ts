import type { RowKey } from '../job-row.ts';
import type { Tables } from '../tables.ts';
import { isBatch } from './is-batch.ts';
import { Raw, sql, type Statement } from '../statement.ts';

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

/** Those of the jobs that have children. */
export function parentsAmong(t: Tables, keys: readonly RowKey[]): Statement {
  return sql`
    select column1 as scope_hash, column2 as id
    from (${t.syntax.rows(keys)}) as asked
    where ${isParent(t, { scopeHash: 'asked.column1', id: 'asked.column2' }, sql` and not ${isBatch('d.job_id')}`)}
  `;
}
