import { atOrAfter } from '../at-or-after.ts';
import { snapshotColumns } from '../job-columns.ts';
import { sql, type Raw } from '../statement.ts';
import { unionAll } from '../syntax.ts';
import { afterCursor, orders } from './positions.ts';
import type { SearchStatements } from './search-statements.ts';

/** The searches that read a range of one index, for a database that takes index hints. */
export function rangeScans(forceIndex: (name: string) => Raw): Pick<SearchStatements, 'idsFrom' | 'created' | 'ended'> {
  return {
    // Ids are compared bytewise and contain no character above `~`.
    idsFrom: async (_, prefix) => sql`id >= ${prefix} and id < ${`${prefix}\x7f`}`,

    created: (t, { range, after, matching, limit }) => sql`
      select scope_hash, ${snapshotColumns()}
      from ${t.job} ${forceIndex('durable_job_listing')}
      where created_at <= ${range.last} and created_at ${atOrAfter(range.first)} ${afterCursor('created', after)} ${matching}
      order by ${orders.created}
      limit ${limit}
    `,

    ended: (t, states, { range, after, matching, limit }) => {
      const parts = states.map(state => {
        return sql`select * from (
          select scope_hash, ${snapshotColumns()}
          from ${t.job} ${forceIndex('durable_job_finished')}
          where state = ${state} and finished_at is not null and finished_at <= ${range.last} and finished_at ${atOrAfter(range.first)}
            ${afterCursor('ended', after)} ${matching}
          order by ${orders.ended}
          limit ${limit}
        ) as part`;
      });

      return sql`${unionAll(parts)} order by ${orders.ended} limit ${limit}`;
    },
  };
}
