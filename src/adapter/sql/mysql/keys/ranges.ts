import type { Micros } from '../../../../core/basics/time.ts';
import type { LaneKey, LanePosition } from '../../claims/conditions.ts';
import { Raw, sql, type Statement } from '../../statement.ts';
import { joined } from '../../syntax.ts';
import type { Tables } from '../../tables.ts';
import { byPrimaryKey } from '../by-key.ts';
import { firstInRange, hasRowId, rowIdOf, withDeepRecursion } from '../skip-scan.ts';

/** Reads several index ranges, each with its own `limit`. MariaDB has no lateral join. */
export function unionOfRanges(queries: readonly Statement[]): Statement {
  return sql`(${joined(queries, ') union all (')})`;
}

/** The `from` and `where` for the queued jobs `j` of a lane. */
export function queuedIn(t: Tables, lane: LaneKey, index: 'claim' | 'key_claim'): Statement {
  return sql`from ${t.job} j ${t.syntax.useIndex(`durable_job_${index}`)} where ${isQueuedIn(lane)}`;
}

export function isQueuedIn({ queue, name, version, priority }: LaneKey): Statement {
  return sql`j.state = 'queued' and j.queue = ${queue} and j.name = ${name} and j.version = ${version} and j.priority = ${priority}`;
}

/** A query for the due jobs of the `index`-th lane, from a position on. It needs an order and a limit. */
export function dueJobs(t: Tables, index: number, lane: LaneKey, now: Micros, from?: LanePosition): Statement {
  const { nextRunAt, createdAt } = from ?? { nextRunAt: 0, createdAt: 0 };

  return sql`
    select ${index} as lane, j.limit_key, j.next_run_at, j.created_at ${queuedIn(t, lane, 'claim')} and j.next_run_at <= ${now}
      and ${t.syntax.compare(['j.next_run_at', 'j.created_at'], '>=', [nextRunAt, createdAt])}
  `;
}

export interface KeyRange {
  readonly index: number;
  readonly lane: LaneKey;
  readonly after: string | null;
}

const laneColumns = ['state', 'queue', 'name', 'version', 'priority'];
const isInSameLane = new Raw(
  laneColumns.map(name => `j.${name} >= l.${name} and j.${name} <= l.${name}`).join(' and '),
);

/** Skip-scans `durable_job_key_claim` for the next keys of each lane, and returns each with its first due time, in order. */
export function nextKeys(t: Tables, ranges: readonly KeyRange[], steps: number): Statement {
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

  return withDeepRecursion(sql`
    with recursive turns as (
      select * from (${unionOfRanges(firsts)}) as firsts
      union all
      select lane, ${next}, step + 1 from turns where job is not null and step < ${steps}
    )
    select lane, j.limit_key, j.next_run_at from turns straight_join ${t.job} j ${byPrimaryKey} on ${hasRowId('j', 'turns.job')}
    order by step
  `);
}
