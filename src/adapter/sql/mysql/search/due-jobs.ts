import { slicesOf } from '../../../../core/basics/slices.ts';
import { snapshotColumns } from '../../job-columns.ts';
import { afterCursor, orders } from '../../search/positions.ts';
import type { DuePart, DueTimesPart, SearchTimes } from '../../search/search-statements.ts';
import { sql, type Row, type Run, type Script, type Statement, type Value } from '../../statement.ts';
import { unionAll, type Comparison } from '../../syntax.ts';
import type { Tables } from '../../tables.ts';
import { hasKey } from '../by-key.ts';
import { queuedLanes } from '../claims/lanes.ts';

/** The optimizer gives up on a condition with thousands of ranges, and scans the index. */
const lanesPerQuery = 200;

/** See `SearchStatements.due`. It names the lanes as literals, because a join would read each lane from its start. */
export async function due(run: Run, t: Tables, part: DuePart): Promise<Statement> {
  const { after, to, matching, limit } = part;
  const lanes = (await lanesAfter(run, t, part)).filter(lane => Number(lane.first_due_at) <= to.at);
  const parts = (lanes.length === 0 ? [[]] : slicesOf(lanes, lanesPerQuery)).map(some => {
    return sql`(
      select scope_hash, ${snapshotColumns()} ${jobsAfter(t, some, after)} and ${isDue(t, '<=', to)}
        ${afterCursor('due', after)} ${matching}
      order by ${orders.due} limit ${limit}
    )`;
  });

  return sql`select * from (${unionAll(parts)}) as parts order by ${orders.due} limit ${limit}`;
}

/** See `SearchStatements.dueTimes`. The times are joined here, because `group_concat` truncates. */
export function dueTimes(t: Tables, part: DueTimesPart): Script {
  return async run => {
    const all = await lanesAfter(run, t, part, part.share);
    // A lane whose first job is due at the cursor's time may have no job after the cursor.
    const tied = all.filter(lane => Number(lane.first_due_at) === part.after?.at).length;
    const lanes = all.slice(0, tied + part.most);
    const share = Math.floor(Number(lanes[0]?.share));
    const times = lanes.map((): string[] => []);

    for (const some of slicesOf([...lanes.entries()], lanesPerQuery)) {
      const heads = some.map(([index, lane]) => {
        return sql`(
          select ${index} as lane, next_run_at, created_at ${jobsAfter(t, [lane], part.after)}
          order by next_run_at, created_at limit ${share}
        )`;
      });
      const jobs = await run(sql`select * from (${unionAll(heads)}) as heads order by next_run_at, created_at`);
      jobs.forEach(job => times[Number(job.lane)]!.push(`${Number(job.next_run_at)} ${Number(job.created_at)}`));
    }

    return times.filter(each => each.length > 0).map(each => ({ times: each.join(), share }));
  };
}

/** The requested lanes with jobs that are due at the cursor's time or later, earliest first. */
function lanesAfter(run: Run, t: Tables, part: Pick<DuePart, 'lanes' | 'after'>, share = sql`0`): Promise<Row[]> {
  return run(sql`
    with lane(lane_queue, lane_name, lane_version, lane_priority, first_due_at) as (
      select queue, name, version, priority, next_run_at from (${queuedLanes(t, part.after?.at)}) as lanes
    )
    select lane.*, ${share} as share from lane where true ${part.lanes} order by first_due_at
  `);
}

function jobsAfter(t: Tables, lanes: readonly Row[], after: SearchTimes | null): Statement {
  const keys = lanes.map(lane => [lane.lane_queue, lane.lane_name, lane.lane_version, lane.lane_priority] as Value[]);

  return sql`
    from ${t.job} force index (durable_job_claim)
    where state = 'queued' and ${hasKey(['queue', 'name', 'version', 'priority'], keys)}
      and ${isDue(t, '>=', after ?? { at: 0, createdAt: 0 })}
  `;
}

function isDue(t: Tables, operator: Comparison, { at, createdAt }: SearchTimes): Statement {
  return t.syntax.compare(['next_run_at', 'created_at'], operator, [at, createdAt]);
}
