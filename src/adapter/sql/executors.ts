import type { Micros } from '../../core/basics/clock.ts';
import type { ExecutorRegistration } from '../../core/contracts/job-store.ts';
import { hasNoExecutor } from './attempts.ts';
import { unmergedKeys } from './dedupe.ts';
import { list, sql, type Command, type Statement } from './statement.ts';
import { columnsOf, type Flag, type Numeric } from './table-rows.ts';
import type { Tables } from './tables.ts';

export function insertExecutor(t: Tables, executor: ExecutorRegistration, now: Micros): Statement {
  const { id, name, host, leaseUntil, metadata } = executor;

  return sql`
    insert into ${t.executor} (${columnsOf('executor', ['id', 'name', 'host', 'state', 'lease_until', 'started_at', 'metadata'])})
    values (${id}, ${name}, ${host}, 'active', ${leaseUntil}, ${now}, ${JSON.stringify(metadata)})
  `;
}

export function updateExecutorMetadata(t: Tables, id: string, metadata: ExecutorRegistration['metadata']): Statement {
  return sql`update ${t.executor} set metadata = ${JSON.stringify(metadata)} where id = ${id} and state = 'active'`;
}

export function readExecutorMetadata(t: Tables, id: string) {
  return sql`select ${columnsOf('executor', ['metadata'])} from ${t.executor} where id = ${id}`;
}

export function readExecutorNames(t: Tables, ids: readonly string[]) {
  return sql`select ${columnsOf('executor', ['id', 'name', 'host'])} from ${t.executor} where id in (${list(ids)})`;
}

export function stopExecutor(t: Tables, id: string): Statement {
  return sql`update ${t.executor} set state = 'stopped' where id = ${id}`;
}

/**
 * Marks executors without a lease as stopped, because their processes were killed. The ids in `alive` are exempt. Their
 * jobs are recovered separately.
 */
export function stopUnleasedExecutors(t: Tables, alive: readonly string[]): Statement {
  const others = alive.length === 0 ? sql`` : sql`and id not in (${list(alive)})`;

  return sql`update ${t.executor} set state = 'stopped' where state = 'active' and lease_until is null ${others}`;
}

/**
 * Extends a lease, even an expired one, unless the executor has been declared dead. `runs` is whether the executor has
 * running jobs. `keepsLater` keeps a later stored expiry, so that a delayed renewal can't shorten the lease.
 */
export function renewLease(t: Tables, id: string, leaseUntil: Micros, keepsLater: boolean) {
  const end = keepsLater
    ? sql`case when lease_until > ${leaseUntil} then lease_until else ${leaseUntil} end`
    : sql`${leaseUntil}`;

  return t.syntax.update({
    table: t.executor,
    key: ['id'],
    set: { lease_until: end },
    where: sql`id = ${id} and state = 'active' and lease_until is not null`,
    returning: sql<{ runs: Flag }>`(
      select j.queue from ${t.job} j where j.state = 'running' and j.executor_id = ${id}
      order by j.queue, j.executor_id limit 1
    ) is not null as runs`,
  });
}

/**
 * Declares executors with expired leases dead; only one concurrent call returns each. `lease_until` is set to now
 * because the lease was renewable until now. Executors that start later read that column to learn how long ago the
 * executor was declared dead.
 */
export function expireExecutors(t: Tables, now: Micros) {
  return t.syntax.update({
    table: t.executor,
    key: ['id'],
    set: { state: sql`'lapsed'`, lease_until: now },
    where: sql`state = 'active' and lease_until <= ${now}`,
  });
}

/** The earliest lease expiry among active executors; no row if it is later than `horizon`. */
export function nextLeaseEnd(t: Tables, horizon: Micros) {
  return sql`
    select ${columnsOf('executor', ['lease_until'])} from ${t.executor}
    where state = 'active' and lease_until <= ${horizon}
    order by lease_until
    limit 1
  `;
}

/** Reads `StoredExecutors`. Each serverless run leaves a row, so there may be many with the same metadata. */
export function distinctExecutors(t: Tables, recentFrom: Micros) {
  const isRecent = sql`case when state = 'active' or coalesce(lease_until, started_at) >= ${recentFrom} then 1 else 0 end`;

  return sql<{ id: string; metadata: string; is_recent: Numeric; are_all_recent: Numeric; ended_at: Numeric | null }>`
    select max(id) as id, metadata, max(${isRecent}) as is_recent, min(${isRecent}) as are_all_recent,
      case when count(*) = count(case when state <> 'active' then lease_until end) then max(lease_until) end as ended_at
    from ${t.executor} group by metadata
  `;
}

/** Deletes inactive executors that hold no running job, except those in `kept`. */
export function deleteExecutors(t: Tables, before: Micros, limit: number, kept: readonly string[]): Command {
  const chosen = sql`
      select e.id from ${t.executor} e
      where e.state <> 'active' and coalesce(e.lease_until, e.started_at) < ${before}
        and e.id not in (select j.executor_id from ${t.job} j where j.state = 'running' and j.executor_id is not null)
        ${kept.length === 0 ? sql`` : sql`and e.id not in (${list(kept)})`}
      order by e.id
      limit ${limit}
    `;

  return t.syntax.delete({ table: t.executor, key: ['id'], chosen });
}

/**
 * Whether a lease has expired or a running job has no active executor. The second test avoids `exists`, in which
 * PostgreSQL drops the `order by` and then scans the whole job table.
 */
function anyLeaseExpired(t: Tables, now: Micros): Statement {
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

/**
 * What a crash may have left: attempts to recover (`has_lapsed`), and `dedupe` keys to merge (`has_unmerged`). Crash
 * recovery runs only this query while all is healthy.
 */
export function crashSigns(t: Tables, now: Micros) {
  return sql<{ has_lapsed: Flag; has_unmerged: Flag }>`
    select (${anyLeaseExpired(t, now)}) is not null as has_lapsed, (${unmergedKeys(t, '', 1)}) is not null as has_unmerged
  `;
}
