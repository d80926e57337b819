import type { Tables } from '../tables.ts';
import { isParent } from '../shared/is-parent.ts';
import { Raw, sql, type Statement } from '../statement.ts';

/**
 * Whether a job may have children. A child that commits while the statement waits for a lock isn't in the statement's
 * snapshot. Committing a child increments its parents' revision (`touchParents`), so a revision that differs from the
 * snapshot's also counts.
 *
 * @param row.revision the revision of the locked row
 */
export function mayBeParent(
  t: Tables,
  row: { readonly scopeHash: string; readonly id: string; readonly revision: string },
): Statement {
  const { scopeHash, id, revision } = row;

  return sql`(
    ${isParent(t, row)} or ${new Raw(revision)} <> (
      select seen.revision from ${t.job} seen where seen.scope_hash = ${new Raw(scopeHash)} and seen.id = ${new Raw(id)}
    )
  )`;
}
