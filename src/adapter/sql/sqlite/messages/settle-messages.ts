import { outcomeAssignments, outcomeColumns, type MessageOutcomeRow } from '../../outbox.ts';
import { prepared, sql, type Statement } from '../../statement.ts';
import type { Tables } from '../../tables.ts';
import { jsonRows } from '../json-rows.ts';
import { hasState } from '../../conditions.ts';

/** Records the outcomes of sending the messages that an outbox relay (`jobs.relay()`) has claimed. */
export function settleMessages(t: Tables, token: string, rows: readonly MessageOutcomeRow[]): Statement {
  return prepared(sql`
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
