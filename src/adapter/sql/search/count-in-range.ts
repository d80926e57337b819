import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { fromRange, type IndexRange } from './index-ranges.ts';

/**
 * Counts the jobs in a slice of an index range (`looked_at`), and those that meet `matching` (`matches`).
 *
 * @param matching conditions that begin with `and`
 */
export function countInRange(
  t: Tables,
  range: IndexRange,
  matching: Statement,
  { offset, limit }: { readonly offset: number; readonly limit: number },
): Statement {
  return sql`
    select count(*) as looked_at, count(case when is_match then 1 end) as matches
    from (
      select (1 = 1 ${matching}) as is_match
      ${fromRange(t, range)}
      limit ${t.syntax.limit(limit)} offset ${offset}
    ) as part
  `;
}
