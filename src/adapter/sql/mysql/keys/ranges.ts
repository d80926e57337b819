import type { Micros } from '../../../../core/basics/time.ts';
import type { LaneKey, LanePosition } from '../../claims/lane.ts';
import { Raw, sql, type Statement } from '../../statement.ts';
import { joined } from '../../syntax.ts';
import type { Tables } from '../../tables.ts';
import { byPrimaryKey } from '../by-key.ts';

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

/** A recursion has at most 1,000 levels. */
export const maxSteps = 990;
const isInSameLane = ['state', 'queue', 'name', 'version', 'priority'].map(
  c => `j.${c} >= l.${c} and j.${c} <= l.${c}`,
);

/**
 * Skip-scans `durable_job_key_claim` for the next keys of each lane, and returns each with its `step` and its first job.
 *
 * A loose index scan would read a key's backlog whenever the statistics predict few jobs per key, and a correlated
 * subquery can't seek to the start of a range. A join can, if it has no equality to use instead. The condition on
 * `revision` keeps the index from covering the query, because the server would then consider a full scan.
 */
export function nextKeys(t: Tables, ranges: readonly KeyRange[], steps: number): Statement {
  const isJobOfTurn = (job: string) =>
    new Raw(`${job}.scope_hash = left(turns.job, 64) and ${job}.id = substr(turns.job, 65)`);
  const firsts = ranges.map(({ index, lane, after }) => {
    return sql`
      select ${index} as lane, concat(j.scope_hash, j.id) as job, 1 as step ${queuedIn(t, lane, 'key_claim')}
        and j.limit_key ${after === null ? sql`>= ''` : sql`> ${after}`}
      order by j.limit_key, j.next_run_at limit 1
    `;
  });

  return sql`
    with recursive turns as (
      select * from (${unionOfRanges(firsts)}) as firsts
      union all
      select lane, (
        select concat(j.scope_hash, j.id) from ${t.job} l ${byPrimaryKey}
        straight_join ${t.job} j force index (durable_job_key_claim)
          on ${new Raw(isInSameLane.join(' and '))} and j.limit_key > l.limit_key and j.revision >= 0
        where ${isJobOfTurn('l')} limit 1
      ), step + 1
      from turns where job is not null and step < ${Math.min(steps, maxSteps)}
    )
    select lane, step, j.limit_key, j.next_run_at from turns straight_join ${t.job} j ${byPrimaryKey} on ${isJobOfTurn('j')}
    order by step
  `;
}
