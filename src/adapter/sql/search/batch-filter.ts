import type { JobFilter } from '../../../core/contracts/queries/job-filter.ts';
import { scopeHash } from '../../../core/job/scope.ts';
import type { DependenciesBy } from '../dialect.ts';
import { sql, type Statement } from '../statement.ts';
import { hasOwner } from '../steps/batch-owners.ts';
import { isStepOf } from '../steps/step-row.ts';
import type { Tables } from '../tables.ts';
import type { SmallSet } from './small-sets.ts';

/** A database's lookups for the filter `batchOf`. */
export interface BatchLookups {
  readonly dependenciesBy: DependenciesBy;
  /** A condition on a job that finds the members of `batches` (`scope_hash`, `batch_id`) by primary key. */
  isMemberOf(t: Tables, batches: Statement): Statement;
}

/** The members of the batches of one job. */
export interface MemberSet {
  readonly jobs: SmallSet;
  /** Selects their number as `total`, including those that were deleted. */
  readonly size: Statement;
}

/** The filter `batchOf` as a test of each job. The columns are renamed, because the subqueries have the same names. */
export function isInBatchOf(t: Tables, { dependenciesBy }: BatchLookups, ownerId: string): Statement {
  const isMember = hasOwner(t, dependenciesBy, { scopeHash: 'm.hash', id: 'm.member_id' }, sql`o.id = ${ownerId}`);
  return sql`(select ${isMember} from (select scope_hash as hash, id as member_id) m)`;
}

/** The filter `batchOf` as an access path. Null without a scope, within which ids are indexed. */
export function memberSetOf(t: Tables, lookups: BatchLookups, { scope, batchOf }: JobFilter): MemberSet | null {
  if (scope === undefined || batchOf === undefined) {
    return null;
  }

  const hash = scopeHash(scope);
  // By kind, because a condition on `batch_id` would offer the planner the index of all batches.
  const batches = sql`
    select s.scope_hash, s.batch_id, s.total from ${t.step} s where ${isStepOf(t, [hash, batchOf])} and s.kind = 'batch'
  `;

  return {
    jobs: [{ where: lookups.isMemberOf(t, batches), order: null }],
    size: sql`select coalesce(sum(total), 0) as total from (${batches}) batches`,
  };
}
