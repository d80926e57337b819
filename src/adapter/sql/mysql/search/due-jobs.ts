import { slicesOf } from '../../../../core/basics/slices.ts';
import { beforeAllLanes } from '../../claims/conditions.ts';
import { snapshotColumns } from '../../job-row.ts';
import { afterCursor, allLanes, orders } from '../../search/ranges.ts';
import type { DuePart, DueTimesPart, SearchTimes } from '../../search/search-statements.ts';
import { Raw, sql, type Row, type Run, type Script, type Statement, type Value } from '../../statement.ts';
import { unionAll, type Comparison } from '../../syntax.ts';
import type { Tables } from '../../tables.ts';
import { hasKey } from '../by-key.ts';
import { firstQueued, queuedLanes } from '../claims/lanes.ts';
import { withDeepRecursion } from '../skip-scan.ts';

/** The optimizer gives up on a condition with thousands of ranges, and scans the index. */
const lanesPerQuery = 200;
const beginning: SearchTimes = { at: 0, createdAt: 0 };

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
    const lanes = all.sort((a, b) => Number(a.first_due_at) - Number(b.first_due_at)).slice(0, part.most);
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

/** The requested lanes with jobs at or after the cursor's times, and the due time of the first such job. */
function lanesAfter(run: Run, t: Tables, part: Pick<DuePart, 'lanes' | 'after'>, share = sql`0`): Promise<Row[]> {
  const { at, createdAt } = part.after ?? beginning;
  const start = [at, createdAt].map(time => sql`${time} + 0 * l.priority`);
  const follows = sql`
    j.queue = l.queue and j.name = l.name and j.version = l.version and j.priority = l.priority
    and ${t.syntax.compare(['j.next_run_at', 'j.created_at'], '>=', start)}
  `;
  const firstDueAt = firstQueued(t, 'lane.row_id', follows, new Raw('j.next_run_at'));

  return run(
    withDeepRecursion(sql`
      with recursive ${queuedLanes(t, beforeAllLanes, allLanes)},
      lane(lane_queue, lane_name, lane_version, lane_priority, row_id, ordinal) as (select * from lanes)
      select lane.*, ${firstDueAt} as first_due_at, ${share} as share from lane where true ${part.lanes}
    `),
  ).then(lanes => lanes.filter(lane => lane.first_due_at !== null));
}

function jobsAfter(t: Tables, lanes: readonly Row[], after: SearchTimes | null): Statement {
  const keys = lanes.map(lane => [lane.lane_queue, lane.lane_name, lane.lane_version, lane.lane_priority] as Value[]);

  return sql`
    from ${t.job} force index (durable_job_claim)
    where state = 'queued' and ${hasKey(['queue', 'name', 'version', 'priority'], keys)}
      and ${isDue(t, '>=', after ?? beginning)}
  `;
}

function isDue(t: Tables, operator: Comparison, { at, createdAt }: SearchTimes): Statement {
  return t.syntax.compare(['next_run_at', 'created_at'], operator, [at, createdAt]);
}
