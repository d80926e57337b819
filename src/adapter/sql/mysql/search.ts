import { slicesOf } from '../../../core/basics/slices.ts';
import { caseVariants } from '../../../core/input/search.ts';
import { hasOwner } from '../batches.ts';
import { beforeAllLanes } from '../claims/conditions.ts';
import { isBatch } from '../dependencies.ts';
import { foundColumns, type FoundJobRow, type RowKey } from '../job-row.ts';
import { jobsWithId } from '../search/queries.ts';
import { afterCursor, allLanes, jobsOfSet, orders } from '../search/ranges.ts';
import {
  rangeScans,
  type DuePart,
  type DueTimesPart,
  type DueTimesRow,
  type GraphRow,
  type SearchStatements,
  type SearchTimes,
} from '../search/search-statements.ts';
import { Raw, sql, type Run, type Script, type Selected, type Statement } from '../statement.ts';
import { unionAll, type Comparison } from '../syntax.ts';
import { columnsOf, type Numeric } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import { byPrimaryKey, hasKey, hasKeyPrefix } from './fragments.ts';
import { firstQueued, queuedLanes } from './claim.ts';
import { dependenciesBy } from './dependencies.ts';
import { firstInRange, rowIdOf, withDeepRecursion } from './skip-scan.ts';

/**
 * Each fold nests a `replace()`, and 700 of them overflow MariaDB's default thread stack. A search therefore ignores
 * case only for this many different letters of its text.
 */
const maxFolds = 200;

/** InnoDB appends the primary key to every index, so an index also has the order of a page's ties. */
export const mysqlSearch: SearchStatements = {
  ...rangeScans(name => new Raw(`force index (${name})`)),
  examined: 10_000,
  examinedPerStatement: 10_000,
  countedPerStatement: 100_000,
  maxSmallSetSize: 5000,
  positionOf: new Raw('instr'),
  containsText,
  // A sort compares only the first `max_sort_length` bytes of a text.
  digest: column => sql`unhex(sha2(${column}, 256))`,
  scopeHashes: (t, after, limit) => sql<{ hash: string }>`
    with recursive heads(row_id, ordinal) as (
      select * from (
        select ${rowIdOf('j')} as row_id, 1 as ordinal from ${t.job} j ${byPrimaryKey}
        where scope_hash > ${after} order by scope_hash limit 1
      ) as head
      union all
      select ${firstInRange(t, 'primary', 'heads.row_id', sql`j.scope_hash > l.scope_hash`)}, ordinal + 1
      from heads where row_id is not null and ordinal < ${limit}
    )
    select left(row_id, 64) as hash from heads where row_id is not null order by ordinal
  `,

  // The job's `scope_hash` would be shadowed inside the subquery. `= 1` keeps that a lookup instead of a semi-join.
  isInBatchOf: (t, ownerId) => sql`(scope_hash in (
    select m.scope_hash from ${t.dependency} m force index (durable_job_dependency_resolve)
    where m.parent_id = id and ${isBatch('m.job_id')}
      and ${hasOwner(t, dependenciesBy, { scopeHash: 'm.scope_hash', id: 'm.parent_id' }, sql`o.id = ${ownerId}`)}
  )) = 1`,
  // Given `in (select …)` and stale statistics, MariaDB tests every job of the scope.
  membersOf: (t, batches) => ({
    joinedTo: sql`(
      select distinct d.scope_hash as member_hash, d.parent_id as member_id
      from (${batches}) b straight_join ${t.dependency} d ${byPrimaryKey} on d.scope_hash = b.scope_hash and d.job_id = b.batch_id
    ) as member_keys straight_join`,
    where: sql`scope_hash = member_hash and id = member_id`,
  }),

  due,
  dueTimes,
  readSmallSet: (t, set, order, { matching, limit }) => sql`
    select ${foundColumns}
    from (${jobsOfSet(t, set, 'scope_hash as few_hash, id as few_id', 2 * mysqlSearch.maxSmallSetSize)}) as few_jobs
    straight_join ${t.job} ${byPrimaryKey} on scope_hash = few_hash and id = few_id
    where true ${matching}
    order by ${order} limit ${limit}
  `,
  dependencyGraph: (t, key, limit) => run => dependencyGraph(run, t, key, limit),
};

/** Each server has its own `lower()` for Unicode, and MySQL limits the steps of a `regexp`. */
function containsText(column: Raw, text: string): Statement {
  return /^\p{ASCII}*$/u.test(text) ? containsAscii(column, text) : containsFolded(column, text);
}

/**
 * Takes one pass instead of one per letter. Reading the bytes as latin1 keeps `lower()` from turning another character,
 * such as `İ`, into an ASCII letter.
 */
function containsAscii(column: Raw, text: string): Statement {
  const lowered = sql`lower(convert(cast(${column} as binary) using latin1))`;
  return sql`instr(cast(${lowered} as binary), cast(${text.toLowerCase()} as binary)) > 0`;
}

/** Folds only the letters of the text. */
function containsFolded(column: Raw, text: string): Statement {
  const variants = new Map(
    caseVariants(text).flatMap(([first, ...others]) =>
      (/^[a-z]$/.test(first!) ? [first!.toUpperCase()] : others).map(other => [other, first!] as const),
    ),
  );
  const folds = [...variants].slice(0, maxFolds);
  const folded = folds.reduce((inner, [from, to]) => sql`replace(${inner}, ${from}, ${to})`, sql`${column}`);

  return sql`instr(${folded}, ${folds.reduce((all, [from, to]) => all.replaceAll(from, to), text)}) > 0`;
}

/** A breadth-first search with one query per level, because a recursive query can't stop at a limit on MariaDB. */
async function dependencyGraph(run: Run, t: Tables, [scopeHash, id]: RowKey, limit: number): Promise<GraphRow[]> {
  const ids = new Set([id]);
  for (let level = [id]; level.length > 0 && ids.size < limit;) {
    const keys = level.map(each => [scopeHash, each]);
    const near = await run(sql<{ id: string }>`
      select * from (
        select distinct parent_id as id from ${t.dependency} ${byPrimaryKey}
        where ${hasKeyPrefix(['scope_hash', 'job_id'], 'parent_id', keys)} limit ${limit}
      ) as parents
      union all (
        select distinct job_id from ${t.dependency} force index (durable_job_dependency_resolve)
        where ${hasKeyPrefix(['scope_hash', 'parent_id'], 'job_id', keys)} and not ${isBatch('job_id')} limit ${limit}
      )
    `);
    level = near.map(row => row.id).filter(each => ids.size < ids.add(each).size);
  }

  const closest = [...ids].slice(0, limit);
  const jobs = new Map((await run(jobsWithId(t, [scopeHash], closest))).map(job => [job.id, job]));

  return closest.map(each => jobs.get(each) ?? { id: null });
}

/** The optimizer gives up on a condition with thousands of ranges, and scans the index. */
const lanesPerQuery = 200;
const beginning: SearchTimes = { at: 0, createdAt: 0 };

/** See `SearchStatements.due`. It names the lanes as literals, because a join would read each lane from its start. */
async function due(run: Run, t: Tables, part: DuePart): Promise<Statement<FoundJobRow>> {
  const { after, to, matching, limit } = part;
  const lanes = (await lanesAfter(run, t, part)).filter(lane => Number(lane.first_due_at) <= to.at);
  const parts = (lanes.length === 0 ? [[]] : slicesOf(lanes, lanesPerQuery)).map((some): Statement<FoundJobRow> => {
    return sql`(
      select ${foundColumns} ${jobsAfter(t, some, after)} and ${isDue(t, '<=', to)}
        ${afterCursor('due', after)} ${matching}
      order by ${orders.due} limit ${limit}
    )`;
  });

  return sql<FoundJobRow>`select * from (${unionAll(parts)}) as parts order by ${orders.due} limit ${limit}`;
}

/** See `SearchStatements.dueTimes`. The times are joined here, because `group_concat` truncates. */
function dueTimes(t: Tables, part: DueTimesPart): Script<DueTimesRow> {
  return async run => {
    const all = await lanesAfter(run, t, part, part.share);
    const lanes = all.sort((a, b) => Number(a.first_due_at) - Number(b.first_due_at)).slice(0, part.most);
    const share = Math.floor(Number(lanes[0]?.share));
    const times = lanes.map((): string[] => []);
    const columns = columnsOf('job', ['next_run_at', 'created_at']);

    for (const some of slicesOf([...lanes.entries()], lanesPerQuery)) {
      const heads = some.map(([index, lane]) => {
        return sql`(
          select ${index} as lane, ${columns} ${jobsAfter(t, [lane], part.after)}
          order by next_run_at, created_at limit ${share}
        )`;
      });
      const jobs = await run(
        sql<
          Selected<typeof columns> & { lane: Numeric }
        >`select * from (${unionAll(heads)}) as heads order by next_run_at, created_at`,
      );
      jobs.forEach(job => times[Number(job.lane)]!.push(`${Number(job.next_run_at)} ${Number(job.created_at)}`));
    }

    return times.filter(each => each.length > 0).map(each => ({ times: each.join(), share }));
  };
}

type DueLaneRow = Record<'lane_queue' | 'lane_name' | 'lane_version', string> &
  Record<'lane_priority' | 'first_due_at' | 'share', Numeric | null>;

/** The requested lanes with jobs at or after the cursor's times, and the due time of the first such job. */
function lanesAfter(
  run: Run,
  t: Tables,
  part: Pick<DuePart, 'lanes' | 'after'>,
  share = sql`0`,
): Promise<DueLaneRow[]> {
  const { at, createdAt } = part.after ?? beginning;
  const start = [at, createdAt].map(time => sql`${time} + 0 * l.priority`);
  const follows = sql`
    j.queue = l.queue and j.name = l.name and j.version = l.version and j.priority = l.priority
    and ${t.syntax.compare(['j.next_run_at', 'j.created_at'], '>=', start)}
  `;
  const firstDueAt = firstQueued(t, 'lane.row_id', follows, new Raw('j.next_run_at'));

  return run(
    withDeepRecursion(sql<DueLaneRow>`
      with recursive ${queuedLanes(t, beforeAllLanes, allLanes)},
      lane(lane_queue, lane_name, lane_version, lane_priority, row_id, ordinal) as (select * from lanes)
      select lane.*, ${firstDueAt} as first_due_at, ${share} as share from lane where true ${part.lanes}
    `),
  ).then(lanes => lanes.filter(lane => lane.first_due_at !== null));
}

function jobsAfter(t: Tables, lanes: readonly DueLaneRow[], after: SearchTimes | null): Statement {
  const keys = lanes.map(lane => [lane.lane_queue, lane.lane_name, lane.lane_version, lane.lane_priority]);

  return sql`
    from ${t.job} force index (durable_job_claim)
    where state = 'queued' and ${hasKey(['queue', 'name', 'version', 'priority'], keys)}
      and ${isDue(t, '>=', after ?? beginning)}
  `;
}

function isDue(t: Tables, operator: Comparison, { at, createdAt }: SearchTimes): Statement {
  return t.syntax.compare(['next_run_at', 'created_at'], operator, [at, createdAt]);
}
