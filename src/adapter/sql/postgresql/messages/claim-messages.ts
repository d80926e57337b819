import { abandonedError, claimedColumns, type MessageClaim } from '../../outbox.ts';
import { prepared, Raw, sql, type Statement } from '../../statement.ts';
import type { Tables } from '../../tables.ts';
import { hasState } from '../../conditions.ts';

/**
 * Claims outbox messages for a relay (`jobs.relay()`, which sends them). Uses SKIP LOCKED, so concurrent relays neither
 * collide nor wait. A message that is still `sending` was abandoned by its relay, which counts as a failure. The next
 * due time is jittered, so that a message that crashes its process is retried apart from the rest of its batch.
 */
export function claimMessages(t: Tables, claim: MessageClaim): Statement {
  const { token, leaseUntil, spread } = claim;

  return prepared(sql`
    update ${t.outbox}
    set state = 'sending', lock_token = ${token}, lease_until = ${leaseUntil},
        next_send_at = cast(${leaseUntil} + random() * ${spread} as bigint),
        lease_epoch = lease_epoch + 1, send_count = send_count + 1,
        last_error = case when state = 'sending' then ${abandonedError} else last_error end,
        failure_count = failure_count + case when state = 'sending' then 1 else 0 end
    where id = any(array(${chosen(t, claim)}))
    returning ${claimedColumns}
  `);
}

/** The LIMIT is a literal: with a bound one, the generic plan expects a tenth of all due messages. */
function chosen(t: Tables, claim: MessageClaim): Statement {
  return claim.of === 'ids'
    ? sql`
        select id from ${t.outbox}
        where id = any(array(select json_array_elements_text(${JSON.stringify(claim.ids)}::json)))
          and ${hasState('state', 'pending', 'sending')} and next_send_at <= ${claim.now}
        for update skip locked
      `
    : sql`
        select id from ${t.outbox}
        where ordering_key is null and (state = 'pending' or state = 'sending')
          and next_send_at <= ${claim.now} and next_send_at >= ${claim.from}
        order by next_send_at
        limit ${new Raw(String(Number(claim.limit)))}
        for update skip locked
      `;
}
