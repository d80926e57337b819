import type { FinishedState } from '../../../core/job/states.ts';
import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { InstantRange } from './search-statements.ts';

/**
 * The creation time of the job that has `count` newer jobs in the range. It is the lower bound for a search statement
 * that may examine `count` jobs. An index-only scan.
 */
export function createdAtBound(t: Tables, { first, last }: InstantRange, count: number): Statement {
  return sql`
    select created_at as part_end
    from ${t.job} ${t.syntax.useIndex('durable_job_listing')}
    where created_at <= ${last} and created_at >= ${first}
    order by created_at desc
    limit 1 offset ${t.syntax.limit(count)}
  `;
}

/**
 * Like `createdAtBound`, for finish times. Each state gets an equal share of `count`, and the latest bound is returned, so
 * that all states are read up to the same time.
 */
export function finishedAtBound(
  t: Tables,
  states: readonly FinishedState[],
  { first, last }: InstantRange,
  count: number,
): Statement {
  const ends = states.map(state => {
    return sql`select * from (
      select finished_at
      from ${t.job} ${t.syntax.useIndex('durable_job_finished')}
      where state = ${state} and finished_at is not null and finished_at <= ${last} and finished_at >= ${first}
      order by finished_at desc
      limit 1 offset ${t.syntax.limit(Math.ceil(count / states.length))}
    ) as share`;
  });

  return sql`select max(finished_at) as part_end from (${ends.reduce((all, end) => sql`${all} union all ${end}`)}) as shares`;
}
