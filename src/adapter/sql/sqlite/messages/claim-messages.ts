import { abandonedError, claimedColumns, type MessageClaim } from '../../outbox.ts';
import { opaqueLimit } from '../../syntax.ts';
import { prepared, sql, type Statement } from '../../statement.ts';
import type { Tables } from '../../tables.ts';
import { hasState } from '../../conditions.ts';

/**
 * Claims outbox messages for a relay (`jobs.relay()`, which sends them). A message that is still `sending` was
 * abandoned by its relay, which counts as a failure. The next due time is jittered, so that a message that crashes its
 * process is retried apart from the rest of its batch.
 */
export function claimMessages(t: Tables, claim: MessageClaim): Statement {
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
