import { isRealKey } from '../../../core/job/limit.ts';
import { holdingStates } from '../../../core/job/states.ts';
import { andSuspicionAtMost, isStartable, queueMayStart, type LaneKey } from '../claims/conditions.ts';
import type { KeyClaim, KeyScan, KeyStatements, ProposedKey, ScannedRow } from '../claims/key-statements.ts';
import { sweptKeys, unlimitedRoom } from '../claims/keyed.ts';
import { byClaimOrder, jobKeysOf, numberOrNull, type StartedRow } from '../job-row.ts';
import { suspendedHolders, isConfigured } from '../limit-keys.ts';
import { Columns, list, Raw, sql, type Run, type Selected } from '../statement.ts';
import { readLatest } from '../read-latest.ts';
import { joined } from '../syntax.ts';
import { columnsOf, type CountRow, type Numeric, type TableRow } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import { byPrimaryKey, hasKeyOf, isOneOfJobs } from './fragments.ts';
import { keyOfRowId, mayStart, startedColumns, startJobs } from './claim.ts';
import {
  dueJobColumns,
  dueJobs,
  firstJobOf,
  isQueuedIn,
  newestStartAmong,
  nextKeys,
  nthNewestStarts,
  oldestIn,
  queuedIn,
  readKeys,
  readRooms,
  unionOfRanges,
  type KeyRoom,
  type KeyRow,
  type LaneJobRow,
} from './read-keys.ts';
import { deleteByKey } from './mysql-syntax.ts';

export const mysqlKeys: KeyStatements = {
  scanKeys: (t, scan) => run => scanKeys(run, t, scan),
  sweepLanes: (t, lanes, jobs, now) => {
    const swept = lanes.map(({ lane, from }, index) => {
      return sql`${dueJobs(t, index, lane, now, from)} order by j.next_run_at, j.created_at limit ${jobs}`;
    });
    return sweptKeys(sql`(${unionOfRanges(swept)}) as j`, new Raw('j.lane'));
  },
  lockKeys,
  claimJobs: ({ write, tables }, claim) => write(run => claimKeys(run, tables, claim)),

  // Without a range on `created_at`, the server would read the key's jobs forwards and sort them.
  newestOfLimitKeys: (t, keys) =>
    readLatest(lock => {
      const newest = (key: string) => (state: string) =>
        sql`
        select ${columnsOf('job', ['limit_key', 'created_at'])} from ${t.job} force index (durable_job_key_order)
        where state = ${state} and limit_key = ${key} and created_at >= 0 order by created_at desc limit 1 ${lock}
      `;
      return unionOfRanges(keys.flatMap(key => holdingStates.map(newest(key))));
    }),

  suspendedHolders: (t, keys) => suspendedHolders(t, keys, newestStartAmong(t, keys)),
  keyStates: (t, keys, until) => async run => {
    const rows = await run(
      readKeys(
        t,
        keys.map(key => ({ key })),
        true,
      ),
    );
    const definition = columnsOf('job', ['name', 'version'], 'j');
    const attempts = await run(sql<Selected<typeof definition> & { limit_key: string; at: Numeric }>`
      select a.limit_key, ${definition}, coalesce(a.ended_at, a.started_at) as at
      from (${nthNewestStarts(t, [{ keys, n: 1, after: -1, until }])}) as a
      straight_join ${t.job} j ${byPrimaryKey} on j.scope_hash = a.scope_hash and j.id = a.job_id
    `);
    const lasts = new Map(attempts.map(({ limit_key: key, name, version, at }) => [key, [name, version, Number(at)]]));

    return keys.map((key, index) => ({
      limit_key: key,
      ...stateOf(rows[index]!),
      last_attempt: lasts.get(key) ?? null,
    }));
  },
  nthNewestStarts,

  dueKeys: (t, lanes, now, limit) => async run => {
    const oldest = lanes.map(
      (lane, index) => sql`${dueJobs(t, index, lane, now)} order by j.next_run_at limit ${limit}`,
    );
    const ranges = lanes.map((lane, index) => ({ index, lane, after: null }));

    return [
      ...(await run(sql<LaneJobRow>`select * from (${unionOfRanges(oldest)}) as oldest`)),
      ...(await run(nextKeys(t, ranges, limit))),
    ]
      .map(job => ({ ...job, first_due_at: Number(job.next_run_at) }))
      .filter(job => job.first_due_at <= now);
  },

  countBeforeInKey: (t, scopeHash, id, now, upTo) => async run => {
    const [own] = await run(sql`
      select ${columnsOf('job', ['queue', 'name', 'version', 'priority', 'limit_key', 'next_run_at', 'created_at'])} from ${t.job} j ${byPrimaryKey}
      where ${isOneOfJobs([[scopeHash, id]])} and state = 'queued' and next_run_at <= ${now}
    `);
    if (own === undefined) {
      return [];
    }

    const position = [Number(own.next_run_at), Number(own.created_at)];
    return run(sql<CountRow>`
      select count(*) as count from (
        select 1 ${queuedIn(t, own, 'key_claim')} and j.limit_key = ${own.limit_key}
          and ${t.syntax.compare(['j.next_run_at', 'j.created_at'], '<', position)}
        limit ${upTo}
      ) as counted
    `);
  },

  // A key that gets a job in the meantime loses only its row, which the next claim inserts again.
  deleteUnusedKeys: (t, after, last) => async run => {
    const holders = holdingStates.map(state => oldestIn(t, state, new Raw('1')));
    const unused = await run(sql`
      select limit_key from ${t.limitKey} k ${byPrimaryKey}
      where limit_key > ${after} and limit_key <= ${last} and not ${isConfigured} and coalesce(${joined(holders, ', ')}) is null
      for update skip locked
    `);

    return unused.length === 0 ? [] : run(deleteByKey(t.limitKey, hasKeyOf(['limit_key'], unused)));
  },

  predicates: {
    isConfigured: new Raw(
      '(paused = 1 or (paused = 0 and (max_running is not null or (max_running is null and max_starts is not null))))',
    ),
    isRunning: new Raw(`j.state = 'running'`),
    // The index has all attempts, and those without a key must count towards the limit of a scan.
    isIndexedStart: new Raw('1 = 1'),
  },
};

function stateOf(row: KeyRow) {
  const first = firstJobOf(row);
  const limits = [row.paused, row.max_running, row.max_starts, row.period_ms].map(numberOrNull);

  return {
    running: row.running,
    settings: row.has_row ? [...limits, row.changed_by, numberOrNull(row.updated_at)] : null,
    first_job: first && [first.scope, first.id, first.queue, first.name, first.version, first.state, first.next_run_at],
  };
}

/** Returns the rows of the shared `scanKeys`. Its statements have different snapshots, but it only proposes keys. */
async function scanKeys(run: Run, t: Tables, scan: KeyScan): Promise<ScannedRow[]> {
  const [ends, turns] = [await readEnds(run, t, scan), await readTurns(run, t, scan)];
  const rows: ScannedRow[] = [];

  const keys = scan.lanes.flatMap(({ lane, keys: given }, index) => {
    const { first, last, scheduled } = ends[index]!;
    const { keys: found, kinds } = turns[index]!;
    rows.push(
      ...[...kinds, ...(first.length === scan.endJobs ? ['more' as const] : [])].map(kind => ({ kind, lane: index })),
      ...scheduled.map(job => ({
        kind: 'scheduled' as const,
        lane: index,
        limit_key: job.limit_key,
        due_at: job.next_run_at,
      })),
    );
    for (const jobs of [first, last]) {
      const times = jobs.filter(job => job.limit_key === null).map(job => Number(job.next_run_at));
      if (times.length > 0) rows.push({ kind: 'unkeyed', lane: index, n: times.length, due_at: Math.min(...times) });
    }

    const all = new Set([...found, ...[...first, ...last].flatMap(job => job.limit_key ?? []), ...given]);
    return [...all].map((key, step) => ({
      key,
      lane,
      limit: lane.limit,
      index,
      n: step < found.length ? step + 1 : null,
    }));
  });

  const rooms = await readRooms(run, t, keys, scan.now);
  return rows.concat(
    keys.map(({ key, lane, index, n }, at) => ({
      kind: 'key' as const,
      lane: index,
      limit_key: key,
      n,
      ...scannedStateOf(rooms[at]!, lane),
    })),
  );
}

async function readEnds(run: Run, t: Tables, { lanes, endJobs, now }: KeyScan) {
  const queries = lanes.flatMap(({ lane }, index) => [
    sql<LaneJobRow>`${dueJobs(t, 3 * index, lane, now, lane.first)} order by j.next_run_at, j.created_at limit ${endJobs}`,
    sql<LaneJobRow>`${dueJobs(t, 3 * index + 1, lane, now, lane.first)} order by j.next_run_at desc, j.created_at desc limit ${endJobs}`,
    sql<LaneJobRow>`
      select ${3 * index + 2}, ${dueJobColumns} ${queuedIn(t, lane, 'claim')} and j.next_run_at > ${now}
      order by j.next_run_at, j.created_at limit 1
    `,
  ]);
  const jobs = queries.map((): LaneJobRow[] => []);
  (await run(unionOfRanges(queries))).forEach(job => jobs[Number(job.lane)]!.push(job));

  return lanes.map((_, index) => ({
    first: jobs[3 * index]!,
    last: jobs[3 * index + 1]!,
    scheduled: jobs[3 * index + 2]!,
  }));
}

/** The next keys of each lane. After the last key it continues with the first, and stops where it began. */
async function readTurns(run: Run, t: Tables, { lanes, steps }: KeyScan) {
  const ranges = lanes.map(({ lane, after }, index) => ({ index, lane, after, keys: [] as string[] }));
  const read = async (some: typeof ranges, count: number) => {
    const rows = some.length === 0 ? [] : await run(nextKeys(t, some, count));
    rows.forEach(row => ranges[Number(row.lane)]!.keys.push(row.limit_key!));
  };

  await read(ranges, steps);
  const wrapped = new Set(ranges.filter(({ keys }) => keys.length < steps));
  const begun = [...wrapped].filter(({ after }) => after !== null).map(range => ({ ...range, after: null }));
  await read(begun, steps - Math.min(...begun.map(({ keys }) => keys.length)));

  return ranges.map(range => {
    const keys = [...new Set(range.keys)].slice(0, steps);
    return {
      keys,
      kinds: [
        ...(wrapped.has(range) ? ['wrapped' as const] : []),
        ...(keys.length === steps ? ['unfinished' as const] : []),
      ],
    };
  });
}

function scannedStateOf({ row, limit, first, room, full, nextStartAt }: KeyRoom, lane: LaneKey): Partial<ScannedRow> {
  const isInLane = (['queue', 'name', 'version', 'priority'] as const).every(field => first?.[field] === lane[field]);
  const firstDueAt = isInLane && first!.state === 'queued' ? first!.next_run_at : null;

  return {
    due_at: row.due_at,
    room: Math.min(room, unlimitedRoom),
    has_row: row.has_row,
    has_rate: limit.rate !== null,
    ready_at: limit.ordered ? firstDueAt : row.due_at,
    is_full: row.paused ? null : full === 'concurrency',
    next_start_at: nextStartAt,
  };
}

/**
 * Inserts the missing rows, in key order so that two claims can't deadlock, and locks the rows. A row that was pruned in
 * the meantime isn't locked. The insert leaves out the rows that it can see, because it would wait for their locks.
 */
async function lockKeys(run: Run, t: Tables, keys: readonly ProposedKey[]): Promise<ProposedKey[]> {
  const real = keys.filter(({ key }) => isRealKey(key));
  const missing = real.filter(({ hasRow }) => !hasRow).map(({ key }) => [key]);
  if (missing.length > 0) {
    await run(sql`
      insert into ${t.limitKey} (limit_key, paused)
      select k.column1, false from (${t.syntax.rows(missing)}) as k left join ${t.limitKey} o on o.limit_key = k.column1
      where o.limit_key is null order by k.column1
      on duplicate key update paused = ${t.limitKey}.paused
    `);
  }

  const lock = sql<TableRow<'limitKey', 'limit_key'>>`
    select limit_key from ${t.limitKey} ${byPrimaryKey} where limit_key in (${list(real.map(({ key }) => key))}) for update skip locked
  `;
  const locked = new Set((real.length === 0 ? [] : await run(lock)).map(row => row.limit_key));

  return keys.filter(({ key }) => !isRealKey(key) || locked.has(key));
}

const turnColumns = new Columns<{ turn: Numeric }>('as turn').and(
  columnsOf('job', ['scope_hash', 'id', 'priority', 'next_run_at', 'created_at'], 'j'),
);

/** The rule of `jobsInTurns`: the first job of each key, then the second of each, as far as the keys have room. */
async function claimKeys(run: Run, t: Tables, claim: KeyClaim): Promise<StartedRow[]> {
  const { keys, now, depth } = claim;
  const rooms = await readRooms(
    run,
    t,
    keys.map(({ key, lane }) => ({ key, limit: lane.limit })),
    now,
  );
  const queries = keys.flatMap(({ key, lane }, turn) => {
    const { room, limit, first } = rooms[turn]!;
    const jobs = limit.ordered
      ? sql`from ${t.job} j ${byPrimaryKey} where ${isOneOfJobs(first ? [keyOfRowId(first.row_id)] : [])} and ${isQueuedIn(lane)}`
      : queuedIn(t, lane, 'key_claim');
    const lock = sql`
      select ${turn} ${turnColumns} ${jobs}
        and j.limit_key = ${key} and j.next_run_at <= ${now} and ${isStartable('j')} ${andSuspicionAtMost(claim.maxSuspicion)}
      order by j.next_run_at, j.created_at limit ${Math.min(room, depth)} for update skip locked
    `;
    return room > 0 ? [lock] : [];
  });

  const counts = new Map<string, number>();
  const chosen = (queries.length === 0 ? [] : await run(unionOfRanges(queries)))
    .sort(byClaimOrder)
    .map(job => {
      const turn = Number(job.turn);
      const nth = (counts.get(keys[turn]!.key) ?? 0) + 1;
      counts.set(keys[turn]!.key, nth);
      return { job, turn, nth };
    })
    .filter(({ turn, nth }) => nth <= rooms[turn]!.room)
    .sort((a, b) => a.nth - b.nth || a.turn - b.turn)
    .slice(0, claim.limit)
    .map(({ job }) => job);
  const read = sql`
    select ${startedColumns} from ${t.job} j ${byPrimaryKey}
    where ${isOneOfJobs(jobKeysOf(chosen))} and ${mayStart(t, claim)}
      and ${queueMayStart(t, new Raw('j.queue'), keys[0]!.lane.hasConcurrencyLimit)}
    for update
  `;
  const ratedKeys = keys.filter((_, turn) => rooms[turn]!.limit.rate !== null).map(({ key }) => key);

  return chosen.length === 0 ? [] : startJobs(run, t, await run(read), { ...claim, ratedKeys });
}
