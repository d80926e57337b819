import { regExpSource } from '../../../core/input/search.ts';
import { isBatch } from '../dependencies.ts';
import { beforeAllLanes } from '../dialect.ts';
import { foundColumns, snapshotColumns, type FoundJobRow, type RowKey } from '../job-row.ts';
import { isInBatchOf } from '../search/filters.ts';
import { afterCursor, allLanes, byCreationTime, jobsOfSet, orders } from '../search/ranges.ts';
import {
  dueTimes,
  lastIdCharacter,
  scopeHashes,
  type DuePage,
  type SearchStatements,
  type SoughtKey,
} from '../search/search-statements.ts';
import { Raw, sql, values, type Statement } from '../statement.ts';
import { unionAll } from '../syntax.ts';
import type { Tables } from '../tables.ts';
import { dependenciesBy, fromDependencies } from './dependencies.ts';
import { nextLanes } from './poll.ts';

/**
 * A planner hint that is no limit at run time. PostgreSQL plans a subquery with a LIMIT separately from the outer
 * conditions. If it can't evaluate the LIMIT, it prefers a fast-start index scan to reading and sorting the whole
 * range.
 */
const opaqueNoLimit = new Raw('limit (select null::bigint)');

/** Pages are fetched `with ties` in index order, so that only the page's rows are sorted by primary key. */
export const postgresqlSearch: SearchStatements = {
  examined: 10_000,
  examinedPerStatement: 10_000,
  countedPerStatement: 100_000,
  maxSmallSetSize: 5000,
  positionOf: new Raw('strpos'),
  containsText: (column, text) => sql`lower(${column} collate "C") ~ ${regExpSource(text)}`,
  containsAny: (column, texts) => sql`lower(${column} collate "C") ~ ${texts.map(regExpSource).join('|')}`,
  digest: column => sql`hashtextextended(${column} collate "C", 0)`,
  // The limit keeps the planner from turning the lookups into a join.
  forEachKey: <Row>(keys: readonly RowKey[], query: (key: SoughtKey) => Statement<Row>) => sql<Row>`
    select found.* from (${values(keys)}) as asked
    cross join lateral (${query([new Raw('asked.column1'), new Raw('asked.column2')])} limit 1) as found
  `,
  idsFrom: async (run, prefix) => {
    const [row] = await run(lastIdCharacter());
    const last = row!.last_character;

    return last === null ? null : sql`id between ${prefix} and ${prefix + last.repeat(maxIdLength)}`;
  },

  scopeHashes,

  isInBatchOf: (t, ownerId) => isInBatchOf(t, fromDependencies, ownerId),
  // By row id, because without statistics PostgreSQL compares a list of ids with every job of the scope.
  membersOf: (t, batches) => ({
    where: sql`ctid = any(array(
      select (select m.ctid from ${t.job} m where m.scope_hash = d.scope_hash and m.id = d.parent_id)
      from (${batches}) b cross join lateral (${dependenciesBy(t, 'job_id', { scopeHash: 'b.scope_hash', id: 'b.batch_id' })}) d
    ))`,
  }),

  created: (t, { range, after, matching, limit }, order) => sql`
    select * from (
      select ${foundColumns}
      from (
        select * from ${t.job}
        where created_at <= ${range.last} and created_at >= ${range.first}
        order by ${byCreationTime[order]} ${opaqueNoLimit}
      ) as part
      where true ${afterCursor(order, after)} ${matching}
      order by ${byCreationTime[order]} fetch first (${limit}) rows with ties
    ) as page
    order by ${orders[order]}
    limit ${limit}
  `,

  ended: (t, states, { range, after, matching, limit }) => {
    const parts = states.map((state): Statement<FoundJobRow> => {
      return sql`(
        select ${foundColumns}
        from (
          select * from ${t.job}
          where state = ${state} and finished_at is not null and finished_at <= ${range.last} and finished_at >= ${range.first}
          order by finished_at desc ${opaqueNoLimit}
        ) as part
        where true ${afterCursor('ended', after)} ${matching}
        order by finished_at desc fetch first (${limit}) rows with ties
      )`;
    });

    return sql<FoundJobRow>`
      select * from (${unionAll(parts)}) as parts
      order by ${orders.ended}
      limit ${limit}
    `;
  },

  due: async (_, t, { lanes, after, to, matching, limit }) => sql`
    with ${waitingLanes(t)}
    select ${foundColumns}
    from lane cross join lateral (
      select * from ${t.job}
      where queue = lane_queue and name = lane_name and version = lane_version and priority = lane_priority and state = 'queued'
        and (next_run_at, created_at) >= (${after?.at ?? 0}, ${after?.createdAt ?? 0})
        and (next_run_at, created_at) <= (${to.at}, ${to.createdAt})
      offset 0
    ) as part
    where true ${lanes} ${afterCursor('due', after)} ${matching}
    order by ${orders.due}
    limit ${limit}
  `,

  duePage: (t, page) => nextDueJobs(t, waitingLanes(t), page),

  dueTimes: (t, part) => dueTimes(t, waitingLanes(t), part, new Raw(`string_agg(times, ',')`)),

  readSmallSet: (t, set, order, { matching, limit }) => sql`
    select ${foundColumns}
    from (${jobsOfSet(t, set, '*', 2 * postgresqlSearch.maxSmallSetSize)}) as few_jobs
    where true ${matching}
    order by ${order}
    limit ${limit}
  `,

  dependencyGraph: (t, [scopeHash, id], limit) => sql`
    with recursive member(id) as (
      select ${id}::varchar
      union
      select near.id from member cross join lateral (
        (select parent_id as id from ${t.dependency} where scope_hash = ${scopeHash} and job_id = member.id limit ${limit})
        union all
        (select job_id from ${t.dependency}
         where scope_hash = ${scopeHash} and parent_id = member.id and not ${isBatch('job_id')} limit ${limit})
      ) as near
    )
    select ${snapshotColumns('j')}
    from (select id, row_number() over () as ordinal from (select id from member limit ${limit}) as ids) as closest
    left join lateral (select * from ${t.job} where scope_hash = ${scopeHash} and id = closest.id limit 1) as j on true
    order by closest.ordinal
  `,
};

const maxIdLength = 128;

/** The CTE `lane`: each combination of queue, name, version and priority that has queued jobs. */
function waitingLanes(t: Tables): Statement {
  return sql`lane(lane_queue, lane_name, lane_version, lane_priority) as (${nextLanes(t, beforeAllLanes, allLanes)})`;
}

/**
 * A page of queued jobs, earliest due first. The end of the page is found in the index alone, so only the page's rows
 * are read from the table. Each lane (queue, name, version and priority) is read with an order and a limit; otherwise
 * PostgreSQL scans the whole table for a lane that makes up most of it. The end is only a due time: if it included the
 * creation time, the scan would pass over all jobs with that due time (200 ms for a million).
 *
 * @param waitingLanes the CTE `lane`: the lanes with queued jobs
 */
function nextDueJobs(t: Tables, waitingLanes: Statement, { lanes, after, limit }: DuePage): Statement<FoundJobRow> {
  const cursor = sql`(${after?.at ?? 0}, ${after?.createdAt ?? 0})`;
  const laterTimes = sql`
    select next_run_at from ${t.job}
    where ${inLane} and (next_run_at, created_at) > ${cursor}
    order by next_run_at, created_at
  `;

  return sql`
    with ${waitingLanes},
    first_lanes as (
      select lane.* from lane cross join lateral (${laterTimes} limit 1) as head
      where true ${lanes}
      order by next_run_at limit ${limit}
    ),
    page_end as (
      select next_run_at from first_lanes cross join lateral (${laterTimes} limit ${limit}) as times
      order by next_run_at limit 1 offset ${limit - 1}
    )
    select ${foundColumns}
    from lane cross join lateral (
      select * from ${t.job}
      where ${inLane} and (next_run_at, created_at) >= ${cursor} ${afterCursor('due', after)}
        and next_run_at <= coalesce((select next_run_at from page_end), ${Number.MAX_SAFE_INTEGER})
      order by next_run_at, created_at fetch first (${limit}) rows with ties
    ) as part
    where true ${lanes}
    order by ${orders.due}
    limit ${limit}
  `;
}

const inLane = sql`queue = lane_queue and name = lane_name and version = lane_version and priority = lane_priority and state = 'queued'`;
