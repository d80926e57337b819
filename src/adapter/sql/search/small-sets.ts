import type { JobFilter } from '../../../core/contracts/queries/job-filter.ts';
import type { JobOrder } from '../../../core/contracts/queries/operator-queries.ts';
import { scopeHash } from '../../../core/job/scope.ts';
import { list, Raw, sql, type Statement } from '../statement.ts';
import { unionAll } from '../syntax.ts';
import type { Tables } from '../tables.ts';
import { fromRange, ofRecurringJob, ofState, type ScannedRange } from './index-ranges.ts';

/**
 * Index ranges that together cover all matches of a filter, but not in the requested sort order. If they hold few jobs,
 * it pays to read and sort them all.
 */
export type SmallSet = readonly ScannedRange[];

/**
 * The alternative `SmallSet`s for a filter: by scope and id, by recurring job, and by state. They may not be small.
 *
 * @param scopes the hashes of all scopes, if there are at most 500 and the filter restricts the ids
 * @param begins a range condition for the id prefix; null if the database has none
 */
export function smallSetsFor(
  filter: JobFilter,
  order: JobOrder,
  { scopes, begins }: { readonly scopes: readonly string[] | null; readonly begins: Statement | null },
): SmallSet[] {
  const { scope, recurringId, states } = filter;
  const ofScopes = scope === undefined ? scopes : [scopeHash(scope)];

  return [
    ofScopes === null ? null : ofKeys(filter, ofScopes, begins),
    scope === undefined || recurringId === undefined ? null : [ofRecurringJob(filter, scope, recurringId)],
    order === 'created' && states !== undefined && states.length > 0
      ? [...new Set(states)].map(state => ofState(filter, state))
      : null,
  ].filter(set => set !== null);
}

/** Counts the jobs of each set up to `upTo`, as the columns `set_0`, `set_1`, … */
export function countSets(t: Tables, sets: readonly SmallSet[], upTo: number): Statement {
  const counts = sets.map((set, index) => {
    return sql`(select count(*) from (${jobsOfSet(t, set, '1 as one', upTo)}) as few) as ${new Raw(`set_${index}`)}`;
  });

  return sql`select ${counts.reduce((before, count) => sql`${before}, ${count}`)}`;
}

/** Selects `columns` of at most `limit` jobs from each range of the set. */
export function jobsOfSet(t: Tables, set: SmallSet, columns: string, limit: number): Statement {
  return unionAll(
    set.map(range => {
      return sql`select * from (select ${new Raw(columns)} ${fromRange(t, range)} limit ${t.syntax.limit(limit)}) as part`;
    }),
  );
}

function ofKeys({ ids }: JobFilter, scopes: readonly string[], begins: Statement | null): SmallSet | null {
  if (scopes.length === 0 || ids?.length === 0) {
    return null;
  }
  const where = sql`scope_hash in (${list(scopes)})`;

  return ids === undefined
    ? [{ index: 'primary', where: begins === null ? where : sql`${where} and ${begins}`, order: 'scope_hash, id' }]
    : [{ index: 'primary', where: sql`${where} and id in (${list(ids)})`, order: null }];
}
