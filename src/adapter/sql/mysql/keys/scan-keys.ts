import { unlimitedRoom } from '../../claims/keyed.ts';
import type { KeyScan } from '../../claims/key-statements.ts';
import type { LaneKey } from '../../claims/conditions.ts';
import { sql, type Row, type Run } from '../../statement.ts';
import type { Tables } from '../../tables.ts';
import { dueJobs, nextKeys, queuedIn, unionOfRanges } from './ranges.ts';
import { readRooms, type KeyRoom } from './read-keys.ts';

/** Returns the rows of the shared `scanKeys`. Its statements have different snapshots, but it only proposes keys. */
export async function scanKeys(run: Run, t: Tables, scan: KeyScan): Promise<Row[]> {
  const [ends, turns] = [await readEnds(run, t, scan), await readTurns(run, t, scan)];
  const rows: Row[] = [];

  const keys = scan.lanes.flatMap(({ lane, keys: given }, index) => {
    const { first, last, scheduled } = ends[index]!;
    const { keys: found, kinds } = turns[index]!;
    rows.push(
      ...[...kinds, ...(first.length === scan.endJobs ? ['more'] : [])].map(kind => ({ kind, lane: index })),
      ...scheduled.map(job => ({ kind: 'scheduled', lane: index, limit_key: job.limit_key, due_at: job.next_run_at })),
    );
    for (const jobs of [first, last]) {
      const times = jobs.filter(job => job.limit_key === null).map(job => Number(job.next_run_at));
      if (times.length > 0) rows.push({ kind: 'unkeyed', lane: index, n: times.length, due_at: Math.min(...times) });
    }

    const all = new Set([...found, ...[...first, ...last].flatMap(job => (job.limit_key as string) ?? []), ...given]);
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
      kind: 'key',
      lane: index,
      limit_key: key,
      n,
      ...scannedStateOf(rooms[at]!, lane),
    })),
  );
}

async function readEnds(run: Run, t: Tables, { lanes, endJobs, now }: KeyScan) {
  const queries = lanes.flatMap(({ lane }, index) => [
    sql`${dueJobs(t, 3 * index, lane, now, lane.first)} order by j.next_run_at, j.created_at limit ${endJobs}`,
    sql`${dueJobs(t, 3 * index + 1, lane, now, lane.first)} order by j.next_run_at desc, j.created_at desc limit ${endJobs}`,
    sql`
      select ${3 * index + 2}, j.limit_key, j.next_run_at, j.created_at ${queuedIn(t, lane, 'claim')} and j.next_run_at > ${now}
      order by j.next_run_at, j.created_at limit 1
    `,
  ]);
  const jobs = queries.map((): Row[] => []);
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
    rows.forEach(row => ranges[Number(row.lane)]!.keys.push(row.limit_key as string));
  };

  await read(ranges, steps);
  const wrapped = new Set(ranges.filter(({ keys }) => keys.length < steps));
  const begun = [...wrapped].filter(({ after }) => after !== null).map(range => ({ ...range, after: null }));
  await read(begun, steps - Math.min(...begun.map(({ keys }) => keys.length)));

  return ranges.map(range => {
    const keys = [...new Set(range.keys)].slice(0, steps);
    return {
      keys,
      kinds: [...(wrapped.has(range) ? ['wrapped'] : []), ...(keys.length === steps ? ['unfinished'] : [])],
    };
  });
}

function scannedStateOf({ row, limit, first, room, full, nextStartAt }: KeyRoom, lane: LaneKey): Row {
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
