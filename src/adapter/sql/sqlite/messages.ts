import { hasState } from '../conditions.ts';
import {
  abandonedError,
  claimedColumns,
  outcomeAssignments,
  outcomeColumns,
  type ClaimedMessageRow,
  type MessageClaim,
  type MessageIdRow,
  type MessageOutcomeRow,
  type NewestMessageRow,
} from '../outbox.ts';
import { prepared, sql, values, type Statement } from '../statement.ts';
import { opaqueLimit } from '../syntax.ts';
import type { Tables } from '../tables.ts';
import { jsonRows } from './json-rows.ts';

/**
 * Claims outbox messages for a relay (`jobs.relay()`, which sends them). A message that is still `sending` was
 * abandoned by its relay, which counts as a failure. The next due time is jittered, so that a message that crashes its
 * process is retried apart from the rest of its batch.
 */
export function claimMessages(t: Tables, claim: MessageClaim): Statement<ClaimedMessageRow> {
  const { token, leaseUntil, spread } = claim;

  return prepared(sql`
    update ${t.outbox}
    set state = 'sending', lock_token = ${token}, lease_until = ${leaseUntil},
        next_send_at = ${leaseUntil} + abs(random() % ${spread}),
        lease_epoch = lease_epoch + 1, send_count = send_count + 1,
        last_error = case when state = 'sending' then ${abandonedError} else last_error end,
        failure_count = failure_count + (state = 'sending')
    where id in (${chosen(t, claim)})
    returning ${claimedColumns}
  `);
}

/** A unary `+` hides a value from the planner: after `ANALYZE`, SQLite would recompile for each execution. */
function chosen(t: Tables, claim: MessageClaim): Statement {
  return claim.of === 'ids'
    ? sql`
        select id from ${t.outbox}
        where id in (select value from json_each(${JSON.stringify(claim.ids)}))
          and ${hasState('state', 'pending', 'sending')} and next_send_at <= ${claim.now}
      `
    : sql`
        select id from ${t.outbox}
        where ordering_key is null and (state = 'pending' or state = 'sending')
          and next_send_at <= +${claim.now} and next_send_at >= +${claim.from}
        order by next_send_at
        limit ${opaqueLimit(claim.limit)}
      `;
}

/** Records the outcomes of sending the messages that an outbox relay (`jobs.relay()`) has claimed. */
export function settleMessages(t: Tables, token: string, rows: readonly MessageOutcomeRow[]) {
  return prepared(sql<MessageIdRow>`
    update ${t.outbox}
    set ${outcomeAssignments}
    from (
      select r.id as o_id, r.new_state, r.new_next_send_at, r.new_stop_code, r.new_error, r.new_receipt, r.new_finished_at,
             r.failures, r.unsent
      from ${jsonRows(rows, outcomeColumns)} as r
    ) as o
    where id = o.o_id and lock_token = ${token} and ${hasState('state', 'sending')}
    returning id
  `);
}

/**
 * The creation time of the newest unfinished message of each ordering key. It is a no-op update in order to take the
 * write lock: a transaction that reads first can't write once another process has written.
 */
export function newestOfKeys({ outbox }: Tables, keys: readonly string[]) {
  return sql<NewestMessageRow>`
    with keys(ordering_key) as (${values(keys.map(key => [key]))})
    update ${outbox} set created_at = created_at
    where id in (
      select (
        select m.id from ${outbox} m
        where m.finished_at is null and m.ordering_key <= keys.ordering_key
        order by m.ordering_key desc, m.created_at desc
        limit 1
      )
      from keys
    )
    returning ordering_key as "key", created_at as "createdAt"
  `;
}

/** The last 20,000 receipts (inbox rows): a new row gets the highest rowid. */
export function recentReceipts({ inbox }: Tables): Statement {
  return sql`select * from ${inbox} where rowid > (select max(rowid) from ${inbox}) - 20000`;
}
