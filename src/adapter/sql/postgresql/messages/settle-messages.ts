import { outcomeAssignments, type MessageOutcomeRow } from '../../outbox.ts';
import { prepared, sql, type Statement } from '../../statement.ts';
import type { Tables } from '../../tables.ts';

/**
 * Records the outcomes of sending the messages that an outbox relay (`jobs.relay()`) has claimed. `limit` is a planner
 * hint that prevents a full table scan. Token and state are join conditions: as filters, the planner would expect one
 * matching message, and compare every held message with every outcome.
 */
export function settleMessages(t: Tables, token: string, rows: readonly MessageOutcomeRow[]): Statement {
  return prepared(sql`
    update ${t.outbox} m
    set ${outcomeAssignments}
    from (
      select *, ${token}::text as held_token, 'sending' as held_state
      from json_to_recordset(${JSON.stringify(rows)}::json) as x(
        id varchar, new_state varchar, new_next_send_at bigint, new_stop_code varchar, new_error text, new_receipt text,
        new_finished_at bigint, failures integer, unsent integer
      )
      limit ${rows.length}
    ) o
    where m.id = o.id and m.lock_token = o.held_token and m.state = o.held_state
    returning m.id
  `);
}
