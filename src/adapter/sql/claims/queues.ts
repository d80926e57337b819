import type { Micros } from '../../../core/basics/time.ts';
import type { Tables } from '../tables.ts';
import { sql, values, type Statement } from '../statement.ts';

export function pauseQueue(t: Tables, name: string, isPaused: boolean, actor: string | null, now: Micros): Statement {
  return sql`
    insert into ${t.queue} (name, paused, changed_by, updated_at)
    values (${name}, ${isPaused}, ${actor}, ${now})
    on conflict (name) do update
    set paused = excluded.paused, changed_by = excluded.changed_by, updated_at = excluded.updated_at
    returning name
  `;
}

export function limitQueue(
  t: Tables,
  name: string,
  maxRunning: number | null,
  actor: string | null,
  now: Micros,
): Statement {
  return sql`
    insert into ${t.queue} (name, paused, max_running, changed_by, updated_at)
    values (${name}, ${false}, ${maxRunning}, ${actor}, ${now})
    on conflict (name) do update
    set max_running = excluded.max_running, changed_by = excluded.changed_by, updated_at = excluded.updated_at
    returning name
  `;
}

export function readQueues(t: Tables): Statement {
  return sql`select name, paused, max_running, changed_by, updated_at from ${t.queue} order by name`;
}

/** Counts the running jobs of queues with a concurrency limit. Uses the index `durable_job_running`. */
export function countRunning(t: Tables, queues: readonly string[]): Statement {
  return sql`
    with limited(name) as (${values(queues.map(queue => [queue]))})
    select limited.name, (select count(*) from ${t.job} j where j.queue = limited.name and j.state = 'running') as running
    from limited
  `;
}
