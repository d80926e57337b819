import type { JobFilter } from '../../../core/contracts/queries/job-filter.ts';
import { scopeHash } from '../../../core/job/scope.ts';
import { sql, type Statement } from '../statement.ts';
import { isStepOf } from '../steps/step-row.ts';
import type { Tables } from '../tables.ts';
import type { BatchLookups } from './batch-filter.ts';
import type { SmallSet } from './small-sets.ts';

/** The members of the batches of one job. */
export interface MemberSet {
  readonly jobs: SmallSet;
  /** Selects their number as `total`, including those that were deleted. */
  readonly size: Statement;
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
    jobs: [{ index: 'primary', order: null, ...lookups.membersOf(t, batches) }],
    size: sql`select coalesce(sum(total), 0) as total from (${batches}) batches`,
  };
}
