import type { DependenciesBy } from '../dependencies/dependencies-by.ts';
import { sql, type Statement } from '../statement.ts';
import { hasOwner } from '../steps/batch-owners.ts';
import type { Tables } from '../tables.ts';

/** A database's lookups for the filter `batchOf`. */
export interface BatchLookups {
  /** The filter as a test of each job, whose columns it names without an alias. */
  isInBatchOf(t: Tables, ownerId: string): Statement;
  /** The parts of a `ScannedRange` that finds the members of `batches` (`scope_hash`, `batch_id`) by primary key. */
  membersOf(t: Tables, batches: Statement): { readonly where: Statement; readonly joinedTo?: Statement };
}

/** `BatchLookups.isInBatchOf` with a correlated derived table. The columns are renamed, because the subqueries have the same names. */
export function isInBatchOf(t: Tables, dependenciesBy: DependenciesBy, ownerId: string): Statement {
  const isMember = hasOwner(t, dependenciesBy, { scopeHash: 'm.hash', id: 'm.member_id' }, sql`o.id = ${ownerId}`);
  return sql`(select ${isMember} from (select scope_hash as hash, id as member_id) m)`;
}
