import type { Micros } from '../../../core/basics/time.ts';
import type { LaneKey } from '../dialect.ts';
import { Raw, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { countInRange } from './count-in-range.ts';
import type { IndexRange } from './index-ranges.ts';

/** The first `limit` jobs of an index range. */
export interface RangeHead extends IndexRange {
  readonly limit: number;
}

/**
 * One row per range, with its `position` in `ranges`. An exact range is counted in its index alone.
 *
 * @param matching conditions that begin with `and`
 */
export function countEachRange(t: Tables, ranges: readonly RangeHead[], matching: Statement): Statement {
  return unionOf(
    ranges.map((range, index) => {
      const count = countInRange(t, range, range.isExact ? sql`` : matching, { offset: 0, limit: range.limit });
      return sql`select ${new Raw(String(index))} as position, looked_at, matches from (${count}) as of_range`;
    }),
  );
}

/**
 * Counts the jobs of the ranges (`looked_at`), and those that meet `matching` (`matches`), by state, by whether they
 * are due after `now`, and by whether they have failed. It reads their rows, because no index has `failure_count`.
 */
export function countGroups(t: Tables, ranges: readonly RangeHead[], matching: Statement, now: Micros): Statement {
  const parts = ranges.map(({ where, order, limit }) => {
    return sql`select * from (
      select state, next_run_at > ${now} as is_later, failure_count > 0 as has_failed, (1 = 1 ${matching}) as is_match
      from ${t.job}
      where ${where}
      order by ${order}
      limit ${t.syntax.limit(limit)}
    ) as part`;
  });

  return sql`
    select state, is_later, has_failed, count(*) as looked_at, count(*) filter (where is_match) as matches
    from (${unionOf(parts)}) as parts
    group by state, is_later, has_failed
  `;
}

/** The jobs of a lane that are due after `now`, earliest first. */
export function laterInLane({ queue, name, version, priority }: LaneKey, now: Micros): IndexRange {
  return {
    where: sql`
      queue = ${queue} and name = ${name} and version = ${version} and priority = ${priority} and state = 'queued'
      and next_run_at > ${now}
    `,
    order: new Raw('next_run_at'),
    isExact: false,
  };
}

function unionOf(parts: readonly Statement[]): Statement {
  return parts.reduce((all, part) => sql`${all} union all ${part}`);
}
