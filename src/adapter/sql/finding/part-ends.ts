import type { FinishedState } from '../../../core/job/states.ts';
import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { InstantRange } from './search-statements.ts';
import { unplanned } from '../unplanned.ts';

/** When the job was created that has `count` newer ones in the range; read from the index alone. */
export function createdEnd(t: Tables, { first, last }: InstantRange, count: number): Statement {
  return sql`
    select created_at as part_end
    from ${t.job}
    where created_at <= ${last} and created_at >= ${first}
    order by created_at desc
    limit 1 offset ${unplanned(count)}
  `;
}

/** The same for the ends of finished jobs. Each state has its share, and none is read further than another. */
export function endedEnd(
  t: Tables,
  states: readonly FinishedState[],
  { first, last }: InstantRange,
  count: number,
): Statement {
  const ends = states.map(state => {
    return sql`select * from (
      select finished_at
      from ${t.job}
      where state = ${state} and finished_at is not null and finished_at <= ${last} and finished_at >= ${first}
      order by finished_at desc
      limit 1 offset ${unplanned(Math.ceil(count / states.length))}
    ) as share`;
  });

  return sql`select max(finished_at) as part_end from (${ends.reduce((all, end) => sql`${all} union all ${end}`)}) as shares`;
}
