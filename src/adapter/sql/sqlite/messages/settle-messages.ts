import type { MessageOutcomeRow } from '../../outbox/outbox-claims.ts';
import { prepared, sql, type Statement } from '../../statement.ts';
import type { Tables } from '../../tables.ts';
import { jsonRows } from '../json-rows.ts';
import { hasState } from '../../has-state.ts';

/** Records the outcomes of sending the messages that an outbox relay (`jobs.relay()`) has claimed. */
export function settleMessages(t: Tables, token: string, rows: readonly MessageOutcomeRow[]): Statement {
  return prepared(sql`
    update ${t.outbox}
    set state = o.new_state, lock_token = null, lease_until = null,
        next_send_at = coalesce(o.new_next_send_at, next_send_at),
        stop_code = o.new_stop_code, last_error = coalesce(o.new_error, last_error), receipt = o.new_receipt,
        finished_at = o.new_finished_at,
        failure_count = failure_count + o.failures, send_count = send_count - o.unsent
    from (
      select r.id as o_id, r.new_state, r.new_next_send_at, r.new_stop_code, r.new_error, r.new_receipt, r.new_finished_at,
             r.failures, r.unsent
      from ${jsonRows(rows, [
        'id',
        'new_state',
        'new_next_send_at',
        'new_stop_code',
        'new_error',
        'new_receipt',
        'new_finished_at',
        'failures',
        'unsent',
      ])} as r
    ) as o
    where id = o.o_id and lock_token = ${token} and ${hasState('state', 'sending')}
    returning id
  `);
}
