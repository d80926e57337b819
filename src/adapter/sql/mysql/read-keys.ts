import type { Micros } from '../../../core/basics/clock.ts';
import type { StartQuestion } from '../../../core/contracts/limits.ts';
import { effectiveLimit, isRealKey, type Limit } from '../../../core/job/limit.ts';
import { holdingStates, type JobState } from '../../../core/job/states.ts';
import { keyCapacity, rateWindowEnd, rateWindowStart, type KeyCapacity } from '../../../core/rules/limit-keys.ts';
import type { LaneKey, LaneKeyRow, LanePosition } from '../claims/conditions.ts';
import type { NthStartRow } from '../claims/key-statements.ts';
import { numberOrNull, type NewJobRow } from '../job-row.ts';
import { list, Raw, sql, type Run, type Selected, type Statement } from '../statement.ts';
import { ofSuspendedHolder } from '../steps.ts';
import { joined } from '../syntax.ts';
import { columnsOf, type Flag, type Nullable, type Numeric, type TableRows } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import { byPrimaryKey, inIndexOrder, jsonTable } from './fragments.ts';
import { firstInRange, hasRowId, rowIdOf, withDeepRecursion } from './skip-scan.ts';

/** The job that holds an ordered key: a suspended workflow, or else its oldest that is unfinished or interrupted. */
type FirstJob = Pick<NewJobRow, (typeof fields)[number]> & { readonly row_id: string };

export type KeyRow = Nullable<Omit<TableRows['limitKey'], 'limit_key'>> &
  Partial<Record<'suspended' | `first_${JobState}`, string | null>> & {
    readonly has_row: Flag;
    readonly running: Numeric;
    readonly due_at: Numeric | null;
  };

const laneJobColumns = columnsOf('job', ['limit_key', 'next_run_at'], 'j');

export const dueJobColumns = laneJobColumns.and(columnsOf('job', ['created_at'], 'j'));

export type LaneJobRow = Selected<typeof laneJobColumns> & { readonly lane: Numeric };

interface AskedKey {
  readonly key: string;
  readonly limit: Limit;
  readonly lane?: LaneKey;
}

export interface KeyRoom extends KeyCapacity {
  readonly row: KeyRow;
  /** With the operator's overrides. */
  readonly limit: Limit;
  /** Only of an ordered key. */
  readonly first: FirstJob | null;
}

const noLimit: Limit = { concurrency: null, rate: null, ordered: false };
const fields = ['scope', 'id', 'queue', 'name', 'version', 'priority', 'state', 'next_run_at', 'created_at'] as const;
const asFirstJob = new Raw(`cast(json_object(
  'row_id', concat(j.scope_hash, j.id), ${fields.map(field => `'${field}', j.${field}`).join(', ')}
) as char)`);

/** A query for the first job of the key `k` in a state, which relies on the order of the index. */
export function oldestIn(t: Tables, state: string, value: Raw): Statement {
  return sql`(
    select ${value} from ${t.job} j force index (durable_job_key_order) where j.state = ${state} and j.limit_key = k.limit_key
    ${inIndexOrder} limit 1
  )`;
}

/** A row for each key, in order: its settings, `running`, `due_at` of its first job in the lane, and `firstJobOf`'s columns. */
export function readKeys(
  t: Tables,
  keys: ReadonlyArray<Omit<AskedKey, 'limit'>>,
  withFirst: boolean,
  readsSteps = false,
) {
  const rows = keys.map(({ key, lane }, n) => [n, key, lane?.queue, lane?.name, lane?.version, lane?.priority ?? 0]);
  const firsts = holdingStates.map(state => sql`, ${oldestIn(t, state, asFirstJob)} as first_${new Raw(state)}`);
  if (readsSteps) {
    const startedAt = newestStartAmong(
      t,
      keys.map(({ key }) => key),
    );
    firsts.push(sql`, ${ofSuspendedHolder(t, sql`k.limit_key`, sql`${asFirstJob}`, startedAt)} as suspended`);
  }

  return sql<KeyRow>`
    select o.limit_key is not null as has_row, o.paused, o.max_running, o.max_starts, o.period_ms, o.changed_by, o.updated_at, (
      select count(*) from ${t.job} j force index (durable_job_key_order) where j.state = 'running' and j.limit_key = k.limit_key
    ) as running, (
      select j.next_run_at from ${t.job} j force index (durable_job_key_claim)
      where j.state = 'queued' and j.queue = k.queue and j.name = k.name and j.version = k.version and j.priority = k.priority
        and j.limit_key = k.limit_key
      ${inIndexOrder} limit 1
    ) as due_at ${joined(withFirst ? firsts : [], '')}
    from ${jsonTable(['n', 'limit_key', 'queue', 'name', 'version', 'priority'], rows)} as k
    left join ${t.limitKey} o ${byPrimaryKey} on o.limit_key = k.limit_key
    order by k.n
  `;
}

/** When the newest attempt of the key `k` started. Each key is a constant, because a correlated query reads its whole history. */
export function newestStartAmong(t: Tables, keys: readonly string[]): Statement {
  const cases = [...new Set(keys)].map(
    key => sql`when ${key} then (select max(n.started_at) from ${t.attempt} n where n.limit_key = ${key})`,
  );

  return sql`case k.limit_key ${joined(cases, ' ')} end`;
}

export function firstJobOf(row: KeyRow): FirstJob | null {
  if (typeof row.suspended === 'string') {
    return JSON.parse(row.suspended) as FirstJob;
  }

  const jobs = holdingStates.map(state => JSON.parse(row[`first_${state}`] ?? 'null') as FirstJob | null);
  const byAge = (a: FirstJob, b: FirstJob) => a.created_at - b.created_at || (a.row_id < b.row_id ? -1 : 1);

  return jobs.filter(job => job !== null).sort(byAge)[0] ?? null;
}

/**
 * How many jobs of each key may start. Exact only after the keys were locked, and at READ COMMITTED: an earlier snapshot
 * misses the starts of the lock's previous holder.
 */
export async function readRooms(run: Run, t: Tables, keys: readonly AskedKey[], now: Micros): Promise<KeyRoom[]> {
  const hasOrdered = keys.some(({ limit }) => limit.ordered);
  const rows =
    keys.length === 0
      ? []
      : await run(
          readKeys(
            t,
            keys,
            hasOrdered,
            keys.some(({ limit }) => limit.readsSteps),
          ),
        );
  const limited = keys.map(({ key, limit }, index) => {
    return { key, limit: isRealKey(key) ? withOverrides(limit, rows[index]!) : noLimit };
  });
  const startsOf = await readStarts(run, t, limited, now);

  return limited.map(({ key, limit }, index) => {
    const row = rows[index]!;
    const capacity = keyCapacity(limit, { running: Number(row.running), ...startsOf({ key, limit }) });

    return {
      ...capacity,
      ...(row.paused ? { room: 0 } : {}),
      row,
      limit,
      first: limit.ordered ? firstJobOf(row) : null,
    };
  });
}

function withOverrides(limit: Limit, row: KeyRow): Limit {
  const rate = row.max_starts === null ? null : { max: Number(row.max_starts), perMs: Number(row.period_ms) };
  return effectiveLimit(limit, { isPaused: Boolean(row.paused), concurrency: numberOrNull(row.max_running), rate });
}

/** Counts the starts in each key's period. Only a key that has more than its rate allows needs a second statement. */
async function readStarts(run: Run, t: Tables, keys: readonly AskedKey[], now: Micros) {
  const rateIdOf = ({ rate }: Limit) => `${rate?.max}/${rate?.perMs}`;
  const byRate = new Map<string, StartQuestion & { keys: string[] }>();
  for (const { key, limit } of keys.filter(({ limit }) => limit.rate !== null)) {
    const period = { after: rateWindowStart(limit.rate!, now), until: rateWindowEnd(limit.rate!, now) };
    byRate.set(rateIdOf(limit), byRate.get(rateIdOf(limit)) ?? { keys: [], n: limit.rate!.max, ...period });
    byRate.get(rateIdOf(limit))!.keys.push(key);
  }

  const counts = [...byRate].map(([id, question]) => {
    return sql<{
      rate: string;
      limit_key: string;
      n: Numeric;
      started_at: Numeric;
    }>`select ${id} as rate, a.limit_key, count(*) as n, min(a.started_at) as started_at ${startsOf(t, question)} group by a.limit_key`;
  });
  const rows = counts.length === 0 ? [] : await run(unionOfRanges(counts));
  const exceeded = rows.filter(row => Number(row.n) > byRate.get(row.rate)!.n);
  const questions = exceeded.map(row => ({ ...byRate.get(row.rate)!, keys: [row.limit_key] }));
  const nths = questions.length === 0 ? [] : await run(nthNewestStarts(t, questions));
  const corrected = nths.map(({ question, started_at }) => ({ ...exceeded[Number(question)]!, started_at }));
  const found = new Map([...rows, ...corrected].map(row => [`${row.rate} ${row.limit_key}`, row]));

  return ({ key, limit }: AskedKey) => {
    const row = found.get(`${rateIdOf(limit)} ${key}`);
    return { starts: Number(row?.n ?? 0), oldestStartAt: numberOrNull(row?.started_at) };
  };
}

export function nthNewestStarts(t: Tables, questions: readonly StartQuestion[]) {
  const nthOf = (question: StartQuestion, index: number) => (key: string) =>
    sql`
    select ${index} as question, a.limit_key, a.started_at, a.ended_at, a.scope_hash, a.job_id
    ${startsOf(t, { ...question, keys: [key] })} order by a.started_at desc limit 1 offset ${question.n - 1}
  `;

  const ranges = questions.flatMap((question, index) => question.keys.map(nthOf(question, index)));

  return sql<NthStartRow>`select * from (${unionOfRanges(ranges)}) as starts`;
}

function startsOf(t: Tables, { keys, after, until }: StartQuestion): Statement {
  return sql`
    from ${t.attempt} a force index (durable_job_attempt_key)
    where a.limit_key in (${list(keys)}) and a.started_at > ${after} and a.started_at <= ${until}
  `;
}

/** Reads several index ranges, each with its own `limit`. MariaDB has no lateral join. */
export function unionOfRanges<R>(queries: ReadonlyArray<Statement<R>>): Statement<R> {
  return sql<R>`(${joined(queries, ') union all (')})`;
}

/** The `from` and `where` for the queued jobs `j` of a lane. */
export function queuedIn(t: Tables, lane: LaneKeyRow, index: 'claim' | 'key_claim'): Statement {
  return sql`from ${t.job} j ${t.syntax.useIndex(`durable_job_${index}`)} where ${isQueuedIn(lane)}`;
}

export function isQueuedIn({ queue, name, version, priority }: LaneKeyRow): Statement {
  return sql`j.state = 'queued' and j.queue = ${queue} and j.name = ${name} and j.version = ${version} and j.priority = ${priority}`;
}

/** A query for the due jobs of the `index`-th lane, from a position on. It needs an order and a limit. */
export function dueJobs(t: Tables, index: number, lane: LaneKey, now: Micros, from?: LanePosition): Statement {
  const { nextRunAt, createdAt } = from ?? { nextRunAt: 0, createdAt: 0 };

  return sql`
    select ${index} as lane, ${dueJobColumns} ${queuedIn(t, lane, 'claim')} and j.next_run_at <= ${now}
      and ${t.syntax.compare(['j.next_run_at', 'j.created_at'], '>=', [nextRunAt, createdAt])}
  `;
}

interface KeyRange {
  readonly index: number;
  readonly lane: LaneKey;
  readonly after: string | null;
}

const laneColumns = ['state', 'queue', 'name', 'version', 'priority'];
const isInSameLane = new Raw(
  laneColumns.map(name => `j.${name} >= l.${name} and j.${name} <= l.${name}`).join(' and '),
);

/** Skip-scans `durable_job_key_claim` for the next keys of each lane, and returns each with its first due time, in order. */
export function nextKeys(t: Tables, ranges: readonly KeyRange[], steps: number) {
  const firsts = ranges.map(({ index, lane, after }) => {
    return sql`
      select ${index} as lane, ${rowIdOf('j')} as job, 1 as step ${queuedIn(t, lane, 'key_claim')}
        and j.limit_key ${after === null ? sql`>= ''` : sql`> ${after}`}
      order by j.limit_key, j.next_run_at limit 1
    `;
  });
  const next = firstInRange(
    t,
    'durable_job_key_claim',
    'turns.job',
    sql`${isInSameLane} and j.limit_key > l.limit_key`,
  );

  return withDeepRecursion(sql<LaneJobRow>`
    with recursive turns as (
      select * from (${unionOfRanges(firsts)}) as firsts
      union all
      select lane, ${next}, step + 1 from turns where job is not null and step < ${steps}
    )
    select lane, ${laneJobColumns} from turns straight_join ${t.job} j ${byPrimaryKey} on ${hasRowId('j', 'turns.job')}
    order by step
  `);
}
