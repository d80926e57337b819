import type { JobFilter } from '../../../core/contracts/queries/job-filter.ts';
import type { JobOrder } from '../../../core/contracts/queries/operator-queries.ts';
import { scopeHash } from '../../../core/job/scope.ts';
import { list, Raw, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { ofRecurringJob, ofState, type IndexRange } from './index-ranges.ts';

/**
 * Index ranges that together cover all matches of a filter, but not in the requested sort order. If they hold few jobs,
 * it pays to read and sort them all.
 */
export type SmallSet = readonly SetPart[];

/** One index range. `order` is null if the condition is so selective that the planner picks the index anyway. */
type SetPart = Pick<IndexRange, 'where'> & { readonly order: IndexRange['order'] | null };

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
    return sql`(select count(*) from (${jobsOfSet(t, set, { one: '1' }, upTo)}) as few) as ${new Raw(`set_${index}`)}`;
  });

  return sql`select ${counts.reduce((before, count) => sql`${before}, ${count}`)}`;
}

/**
 * Selects at most `limit` jobs from each range of the set.
 *
 * @param value the one column to select, as `{ alias: expression }`; null for all columns
 */
export function jobsOfSet(
  t: Tables,
  set: SmallSet,
  value: { readonly [name: string]: string } | null,
  limit: number,
): Statement {
  const [[name, expression]] = Object.entries(value ?? { '*': '*' }) as [[string, string]];
  const selected = new Raw(value === null ? '*' : `${expression} as ${name}`);

  return set
    .map(({ where, order }) => {
      const inOrder = order === null ? sql`` : sql`order by ${order}`;
      return sql`select ${new Raw(name)} from (select ${selected} from ${t.job} where ${where} ${inOrder} limit ${t.syntax.limit(limit)}) as part`;
    })
    .reduce((before, part) => sql`${before} union all ${part}`);
}

function ofKeys({ ids }: JobFilter, scopes: readonly string[], begins: Statement | null): SmallSet | null {
  if (scopes.length === 0 || ids?.length === 0) {
    return null;
  }
  const where = sql`scope_hash in (${list(scopes)})`;

  return ids === undefined
    ? [{ where: begins === null ? where : sql`${where} and ${begins}`, order: new Raw('scope_hash, id') }]
    : [{ where: sql`${where} and id in (${list(ids)})`, order: null }];
}
