import type { Micros } from '../../core/basics/clock.ts';
import { hasState } from './conditions.ts';
import { sql, values, type Command, type Selected, type Statement } from './statement.ts';
import { sqlNull } from './syntax.ts';
import { columnsOf, type Flag, type Nullable } from './table-rows.ts';
import type { Tables } from './tables.ts';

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
): Command {
  return t.syntax.insertOrUpdate({
    table: t.idempotency,
    alias: 'c',
    key: { key_hash: keyHash },
    columns: ['key_hash', 'scope', 'key', 'state', 'owner_job_id', 'owner_token', 'claim_expires_at'],
    row: sql`
      select ${keyHash}, j.scope, ${key}, 'in_progress', j.id, j.attempt_token, ${expiresAt}
      from ${t.job} j
      where j.scope_hash = ${scopeHash} and j.id = ${id} and ${hasState('j.state', 'running')} and j.attempt_token = ${token}
    `,
    set: {
      state: sql`'in_progress'`,
      owner_job_id: id,
      owner_token: token,
      claim_expires_at: expiresAt,
      result_expires_at: sqlNull,
      value: sqlNull,
    },
    where: sql`
      c.result_expires_at <= ${now} or c.claim_expires_at <= ${now}
        or (c.state = 'in_progress' and c.owner_token in (${token}, ${endedToken ?? token}))
    `,
  });
}

const claimColumns = columnsOf('idempotency', [
  'state', 'owner_token', 'claim_expires_at', 'result_expires_at', 'value',
], 'c'); // prettier-ignore

export type ClaimRow = Nullable<Selected<typeof claimColumns>> & { readonly is_held: Flag };

/**
 * Reads an idempotency key and whether its holder still owns its job. Returns no row if the requesting attempt no
 * longer owns its own job.
 */
export function readKey(t: Tables, { keyHash, scopeHash, id, token }: KeyRequest) {
  return sql<ClaimRow>`
    select ${claimColumns},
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
): Command {
  return t.syntax.update({
    table: t.idempotency,
    key: ['key_hash'],
    set: { state: sql`'completed'`, claim_expires_at: sqlNull, result_expires_at: expiresAt, value },
    where: sql`
      key_hash = ${keyHash} and owner_token = ${token} and state = 'in_progress'
      and exists (
        select 1 from ${t.job} j
        where j.scope_hash = ${scopeHash} and j.id = ${id} and ${hasState('j.state', 'running')} and j.attempt_token = ${token}
      )
    `,
  });
}

export function releaseKey(t: Tables, { keyHash, token }: KeyRequest): Statement {
  return sql`
    delete from ${t.idempotency} where key_hash = ${keyHash} and owner_token = ${token} and state = 'in_progress'
  `;
}

/**
 * Deletes expired results and claims. The expiry is checked again on delete, because a key may be claimed after it was
 * selected; `is true` keeps the plan on the primary key.
 */
export function pruneKeys(t: Tables, limit: number, now: Micros): Command {
  const expired = (at: Statement) => sql`
    select key_hash from ${t.idempotency} where ${at} <= ${now} order by ${at} limit ${limit}
  `;

  return t.syntax.delete({
    table: t.idempotency,
    key: ['key_hash'],
    chosen: sql`
      select key_hash from (${expired(sql`result_expires_at`)}) as results
      union all select key_hash from (${expired(sql`claim_expires_at`)}) as claims
      limit ${limit}
    `,
    where: sql`(result_expires_at <= ${now} or claim_expires_at <= ${now}) is true`,
  });
}

/** Stores the record of a dashboard request as a result without an owner. Returns no row if the key is taken. */
export function insertRequest(t: Tables, keyHash: string, record: string, expiresAt: Micros): Command {
  return t.syntax.insertOrUpdate({
    table: t.idempotency,
    alias: 'c',
    key: { key_hash: keyHash },
    columns: ['key_hash', 'scope', 'key', 'state', 'owner_job_id', 'owner_token', 'result_expires_at', 'value'],
    row: values([[keyHash, '', 'dashboard request', 'completed', '', '', expiresAt, record]]),
    set: { value: record },
    where: sql`1 = 0`,
  });
}

export function updateRequest(t: Tables, keyHash: string, record: string): Statement {
  return sql`update ${t.idempotency} set value = ${record} where key_hash = ${keyHash}`;
}

export function deleteRequest(t: Tables, keyHash: string): Statement {
  return sql`delete from ${t.idempotency} where key_hash = ${keyHash}`;
}

export function readRequest(t: Tables, keyHash: string) {
  return sql`select ${columnsOf('idempotency', ['value'])} from ${t.idempotency} where key_hash = ${keyHash}`;
}
