import type { Micros } from '../../../core/basics/time.ts';
import type { LaneKey } from '../dialect.ts';
import { Raw, sql, type Statement } from '../statement.ts';
import { unionAll } from '../syntax.ts';
import type { Tables } from '../tables.ts';
import { countInRange } from './count-in-range.ts';
import { fromRange, type IndexRange } from './index-ranges.ts';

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
  return unionAll(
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
  const parts = ranges.map(range => {
    return sql`select * from (
      select state, next_run_at > ${now} as is_later, failure_count > 0 as has_failed, (1 = 1 ${matching}) as is_match
      ${fromRange(t, range)}
      limit ${t.syntax.limit(range.limit)}
    ) as part`;
  });

  return sql`
    select state, is_later, has_failed, count(*) as looked_at, count(case when is_match then 1 end) as matches
    from (${unionAll(parts)}) as parts
    group by state, is_later, has_failed
  `;
}

/** The jobs of a lane that are due after `now`, earliest first. */
export function laterInLane({ queue, name, version, priority }: LaneKey, now: Micros): IndexRange {
  return {
    index: 'durable_job_claim',
    where: sql`
      queue = ${queue} and name = ${name} and version = ${version} and priority = ${priority} and state = 'queued'
      and next_run_at > ${now}
    `,
    order: 'next_run_at',
    isExact: false,
  };
}
