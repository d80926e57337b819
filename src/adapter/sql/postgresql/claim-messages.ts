import { abandonedError, claimedColumns, type MessageClaim } from '../messages/outbox-moves.ts';
import { prepared, Raw, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { hasState } from '../has-state.ts';

/**
 * Takes messages for a relay, locked where they are chosen, so that no two relays meet and none waits. A message that was `sending` has
 * outlived its relay, which counts as a failure. When it is due again is spread at random: a message that kills its process then comes
 * back without those that it was claimed with.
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

/** The limit stands in the text: for any number, the planner would prepare for a tenth of all that is due. */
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
