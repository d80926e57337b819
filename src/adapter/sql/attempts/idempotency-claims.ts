import type { Micros } from '../../../core/basics/time.ts';
import type { Tables } from '../tables.ts';
import { sql, type Statement } from '../statement.ts';
import { hasState } from '../has-state.ts';

/** An idempotency key of `job.once()`, and the job key and fencing token of the attempt that requests it. */
export interface KeyRequest {
  readonly keyHash: string;
  readonly key: string;
  readonly scopeHash: string;
  readonly id: string;
  readonly token: string;
}

/**
 * Claims a free or expired idempotency key for an attempt that owns its job. A key also counts as free if it is held by
 * the attempt itself, or under `endedToken`: the fencing token of a holder that the caller knows to have ended.
 *
 * This statement doesn't check whether the holder has ended. PostgreSQL sees the latest claim row but reads jobs from
 * the statement's snapshot, so an attempt that started and claimed the key in the meantime would appear to have ended.
 */
export function claimKey(
  t: Tables,
  { keyHash, key, scopeHash, id, token }: KeyRequest,
  endedToken: string | null,
  expiresAt: Micros,
  now: Micros,
): Statement {
  return sql`
    insert into ${t.idempotency} as c (key_hash, scope, key, state, owner_job_id, owner_token, claim_expires_at)
    select ${keyHash}, j.scope, ${key}, 'in_progress', j.id, j.attempt_token, ${expiresAt}
    from ${t.job} j
    where j.scope_hash = ${scopeHash} and j.id = ${id} and ${hasState('j.state', 'running')} and j.attempt_token = ${token}
    on conflict (key_hash) do update
    set state = excluded.state, owner_job_id = excluded.owner_job_id, owner_token = excluded.owner_token,
        claim_expires_at = excluded.claim_expires_at, result_expires_at = null, value = null
    where c.result_expires_at <= ${now} or c.claim_expires_at <= ${now}
      or (c.state = 'in_progress' and c.owner_token in (excluded.owner_token, ${endedToken ?? token}))
    returning key_hash
  `;
}

/**
 * Reads an idempotency key and whether its holder still owns its job. Returns no row if the requesting attempt no
 * longer owns its own job.
 */
export function readKey(t: Tables, { keyHash, scopeHash, id, token }: KeyRequest): Statement {
  return sql`
    select c.state, c.owner_token, c.claim_expires_at, c.result_expires_at, c.value,
           exists (
             select 1 from ${t.job} o
             where o.scope_hash = ${scopeHash} and o.id = c.owner_job_id and ${hasState('o.state', 'running')} and o.attempt_token = c.owner_token
           ) as is_held
    from ${t.job} j
    left join ${t.idempotency} c on c.key_hash = ${keyHash}
    where j.scope_hash = ${scopeHash} and j.id = ${id} and ${hasState('j.state', 'running')} and j.attempt_token = ${token}
  `;
}

export function completeKey(
  t: Tables,
  { keyHash, scopeHash, id, token }: KeyRequest,
  value: string | null,
  expiresAt: Micros,
): Statement {
  return sql`
    update ${t.idempotency}
    set state = 'completed', claim_expires_at = null, result_expires_at = ${expiresAt}, value = ${value}
    where key_hash = ${keyHash} and owner_token = ${token} and state = 'in_progress'
      and exists (
        select 1 from ${t.job} j
        where j.scope_hash = ${scopeHash} and j.id = ${id} and ${hasState('j.state', 'running')} and j.attempt_token = ${token}
      )
    returning key_hash
  `;
}

export function releaseKey(t: Tables, { keyHash, token }: KeyRequest): Statement {
  return sql`
    delete from ${t.idempotency} where key_hash = ${keyHash} and owner_token = ${token} and state = 'in_progress'
  `;
}

/**
 * Deletes expired results and claims. The expiry is checked again on delete, because a key may be claimed after it was
 * selected; `is true` keeps the plan on the primary key. Starts with a CTE because MikroORM 6 on SQLite returns no rows
 * for a statement that starts with `delete`.
 */
export function pruneKeys(t: Tables, limit: number, now: Micros): Statement {
  return sql`
    with results as (
      select key_hash from ${t.idempotency} where result_expires_at <= ${now} order by result_expires_at limit ${limit}
    ),
    claims as (
      select key_hash from ${t.idempotency} where claim_expires_at <= ${now} order by claim_expires_at limit ${limit}
    ),
    expired as (
      select key_hash from (select key_hash from results union all select key_hash from claims) as either limit ${limit}
    )
    delete from ${t.idempotency}
    where (result_expires_at <= ${now} or claim_expires_at <= ${now}) is true and key_hash in (select key_hash from expired)
    returning key_hash
  `;
}
