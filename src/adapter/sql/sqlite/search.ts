import { caseVariants } from '../../../core/input/search.ts';
import { isBatch } from '../dependencies.ts';
import { beforeAllLanes } from '../dialect.ts';
import { foundColumns, snapshotColumns } from '../job-row.ts';
import { isInBatchOf } from '../search/filters.ts';
import { afterCursor, allLanes, jobsOfSet, orders } from '../search/ranges.ts';
import { dueTimes, rangeScans, scopeHashes, type SearchStatements } from '../search/search-statements.ts';
import { Raw, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { dependenciesBy } from './dependencies.ts';
import { nextLanes } from './claim.ts';

/** `indexed by` forces the index. Otherwise SQLite sorts the whole table for one page: 6.7 s with a million jobs. */
export const sqliteSearch: SearchStatements = {
  ...rangeScans(name => new Raw(`indexed by ${name}`)),
  examined: 2000,
  examinedPerStatement: 1000,
  countedPerStatement: 10_000,
  maxSmallSetSize: 2000,
  positionOf: new Raw('instr'),
  containsText: (column, text) => {
    // Brackets list a letter's variants, and make a wildcard literal.
    const parts = caseVariants(text).map(each =>
      each.length > 1 || '*?['.includes(each[0]!) ? `[${each.join('')}]` : each[0],
    );

    return sql`lower(${column}) glob ${`*${parts.join('')}*`}`;
  },
  digest: column => sql`${column}`,
  scopeHashes,
  isInBatchOf: (t, ownerId) => isInBatchOf(t, dependenciesBy, ownerId),
  membersOf: (t, batches) => ({
    where: sql`rowid in (
      select (select m.rowid from ${t.job} m where m.scope_hash = d.scope_hash and m.id = d.parent_id)
      from (${batches}) b cross join ${t.dependency} d
      where d.scope_hash = b.scope_hash and d.job_id = b.batch_id
    )`,
  }),

  due: async (_, t, { lanes, after, to, matching, limit }) => sql`
    with ${waitingLanes(t)}
    select ${foundColumns}
    from lane cross join ${t.job} indexed by durable_job_claim
    where queue = lane_queue and name = lane_name and version = lane_version and priority = lane_priority and state = 'queued' ${lanes}
      and next_run_at >= ${after?.at ?? 0} and next_run_at <= ${to.at} and (next_run_at, created_at) <= (${to.at}, ${to.createdAt})
      ${afterCursor('due', after)} ${matching}
    order by ${orders.due}
    limit ${limit}
  `,

  dueTimes: (t, part) => dueTimes(t, waitingLanes(t), part, new Raw(`group_concat(times)`)),

  // `is true` hides the conditions from the planner, which would otherwise read the whole scope through its index.
  readSmallSet: (t, set, order, { matching, limit }) => sql`
    select ${foundColumns}
    from ${t.job}
    where rowid in (${jobsOfSet(t, set, 'rowid as row_id', 2 * sqliteSearch.maxSmallSetSize)})
      and (1 = 1 ${matching}) is true
    order by +${order}
    limit ${limit}
  `,

  // Two recursive terms: with an `or` in one, SQLite reads the whole scope.
  dependencyGraph: (t, [scopeHash, id], limit) => sql`
    with recursive member(id) as (
      select ${id}
      union
      select d.parent_id from member cross join ${t.dependency} d on d.rowid in (
        select n.rowid from ${t.dependency} n where n.scope_hash = ${scopeHash} and n.job_id = member.id limit ${limit}
      )
      union
      select d.job_id from member cross join ${t.dependency} d on d.rowid in (
        select n.rowid from ${t.dependency} n indexed by durable_job_dependency_resolve
        where n.scope_hash = ${scopeHash} and n.parent_id = member.id and not ${isBatch('n.job_id')}
        limit ${limit}
      )
      limit ${limit}
    )
    select ${snapshotColumns('j')}
    from member left join ${t.job} j on j.scope_hash = ${scopeHash} and j.id = member.id
  `,
};

/** The CTE `lane`: each combination of queue, name, version and priority that has queued jobs. */
function waitingLanes(t: Tables): Statement {
  return sql`lane(lane_queue, lane_name, lane_version, lane_priority) as (${nextLanes(t, beforeAllLanes, allLanes)})`;
}
