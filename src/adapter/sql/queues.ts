import type { Micros } from '../../core/basics/clock.ts';
import { sql, values, type Statement, type Value } from './statement.ts';
import { columnsOf, type Numeric } from './table-rows.ts';
import type { Tables } from './tables.ts';

export function pauseQueue(t: Tables, name: string, isPaused: boolean, actor: string | null, now: Micros): Statement {
  return changeQueue(t, 'paused', [name, isPaused, null, actor, now]);
}

export function limitQueue(
  t: Tables,
  name: string,
  maxRunning: number | null,
  actor: string | null,
  now: Micros,
): Statement {
  return changeQueue(t, 'max_running', [name, false, maxRunning, actor, now]);
}

function changeQueue(t: Tables, changed: 'paused' | 'max_running', row: readonly Value[]): Statement {
  return t.syntax.upsert({
    table: t.queue,
    key: ['name'],
    columns: ['name', 'paused', 'max_running', 'changed_by', 'updated_at'],
    rows: values([row]),
    overwrite: [changed, 'changed_by', 'updated_at'],
  });
}

export function readQueues(t: Tables) {
  return sql`select ${columnsOf('queue', ['name', 'paused', 'max_running', 'changed_by', 'updated_at'])} from ${t.queue} order by name`;
}

/** Counts the running jobs of queues with a concurrency limit. Uses the index `durable_job_running`. */
export function countRunning(t: Tables, queues: readonly string[]) {
  return sql<{ name: string; running: Numeric }>`
    with limited(name) as (${t.syntax.rows(queues.map(queue => [queue]))})
    select limited.name, (select count(*) from ${t.job} j where j.queue = limited.name and j.state = 'running') as running
    from limited
  `;
}
