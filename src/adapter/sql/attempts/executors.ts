import type { ExecutorRegistration } from '../../../core/contracts/job-store.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { Tables } from '../tables.ts';
import { sql, values, type Statement } from '../statement.ts';
import { hasNoExecutor } from './running-jobs.ts';

export function insertExecutor(t: Tables, executor: ExecutorRegistration, now: Micros): Statement {
  const { id, name, host, leaseUntil, metadata } = executor;

  return sql`
    insert into ${t.executor} (id, name, host, state, lease_until, started_at, metadata)
    values (${id}, ${name}, ${host}, 'active', ${leaseUntil}, ${now}, ${JSON.stringify(metadata)})
  `;
}

export function updateExecutorMetadata(t: Tables, id: string, metadata: ExecutorRegistration['metadata']): Statement {
  return sql`update ${t.executor} set metadata = ${JSON.stringify(metadata)} where id = ${id} and state = 'active'`;
}

export function readExecutorMetadata(t: Tables, id: string): Statement {
  return sql`select metadata from ${t.executor} where id = ${id}`;
}

export function stopExecutor(t: Tables, id: string): Statement {
  return sql`update ${t.executor} set state = 'stopped' where id = ${id}`;
}

/**
 * Marks executors without a lease as stopped, because their processes were killed. The ids in `alive` are exempt. Their
 * jobs are recovered separately.
 */
export function stopUnleasedExecutors(t: Tables, alive: readonly string[]): Statement {
  return sql`
    with alive(id) as (${values(alive.length === 0 ? [['']] : alive.map(id => [id]))})
    update ${t.executor} set state = 'stopped'
    where state = 'active' and lease_until is null and id not in (select id from alive)
  `;
}

/**
 * Extends a lease, even an expired one, unless the executor has been declared dead. `runs` is whether the executor has
 * running jobs. `keepsLater` keeps a later stored expiry, so that a delayed renewal can't shorten the lease.
 */
export function renewLease(t: Tables, id: string, leaseUntil: Micros, keepsLater: boolean): Statement {
  const end = keepsLater
    ? sql`case when lease_until > ${leaseUntil} then lease_until else ${leaseUntil} end`
    : sql`${leaseUntil}`;

  return sql`
    update ${t.executor} set lease_until = ${end}
    where id = ${id} and state = 'active' and lease_until is not null
    returning id, (
      select j.queue from ${t.job} j where j.state = 'running' and j.executor_id = ${id} order by j.queue, j.executor_id limit 1
    ) is not null as runs
  `;
}

/**
 * Declares executors with expired leases dead; only one concurrent call returns each. `lease_until` is set to now
 * because the lease was renewable until now. Executors that start later read that column to learn how long ago the
 * executor was declared dead.
 */
export function expireExecutors(t: Tables, now: Micros): Statement {
  return sql`
    update ${t.executor} set state = 'lapsed', lease_until = ${now}
    where state = 'active' and lease_until <= ${now}
    returning id
  `;
}

/** The earliest lease expiry among active executors; no row if it is later than `horizon`. */
export function nextLeaseEnd(t: Tables, horizon: Micros): Statement {
  return sql`
    select lease_until from ${t.executor}
    where state = 'active' and lease_until <= ${horizon}
    order by lease_until
    limit 1
  `;
}

/**
 * Deletes inactive executors that hold no running job. Starts with a CTE because MikroORM 6 on SQLite returns no rows
 * for a statement that starts with `delete`.
 */
export function deleteExecutors(t: Tables, before: Micros, limit: number): Statement {
  return sql`
    with gone as (
      select e.id from ${t.executor} e
      where e.state <> 'active' and coalesce(e.lease_until, e.started_at) < ${before}
        and e.id not in (select j.executor_id from ${t.job} j where j.state = 'running' and j.executor_id is not null)
      order by e.id
      limit ${limit}
    )
    delete from ${t.executor} where id in (select id from gone)
    returning id
  `;
}

/**
 * Whether a lease has expired or a running job has no active executor. The second test avoids `exists`, in which
 * PostgreSQL drops the `order by` and then scans the whole job table.
 */
export function anyLeaseExpired(t: Tables, now: Micros): Statement {
  return sql`
    select 1 as found
    where exists (select 1 from ${t.executor} where state = 'active' and lease_until <= ${now})
      or (
        select j.executor_id from ${t.job} j
        where j.state = 'running'
          and ${hasNoExecutor(t, sql`e.state = 'active'`)}
        order by j.queue, j.executor_id limit 1
      ) is not null
  `;
}
