import type { Micros } from '../../../core/basics/time.ts';
import type { OutboxState, StopCode } from '../../../core/messages/outbox-states.ts';
import { Raw } from '../statement.ts';

/** Which messages a relay takes, and how it marks them. */
export type MessageClaim = {
  readonly token: string;
  readonly now: Micros;
  readonly leaseUntil: Micros;
  /** A message that nobody settles is due again up to so much after the lease. */
  readonly spread: Micros;
} & (
  | { readonly of: 'unordered'; readonly from: Micros; readonly limit: number }
  | { readonly of: 'ids'; readonly ids: readonly string[] }
);

/** What became of a message as the statements take it: flat, without what it doesn't have. */
export interface MessageOutcomeRow {
  readonly id: string;
  readonly new_state: OutboxState;
  readonly new_next_send_at?: Micros;
  readonly new_stop_code?: StopCode;
  readonly new_error?: string;
  readonly new_receipt?: string;
  readonly new_finished_at?: Micros;
  /** 1 if it has failed. */
  readonly failures: number;
  /** 1 if the receiver can't have it. */
  readonly unsent: number;
}

/** The `last_error` of a message that a claim took over from another relay. */
export const abandonedError = 'The lease expired during sending: the relay crashed, was blocked or lost the database.';

/** What a relay gets of a message. */
export const claimedColumns = new Raw(
  [
    'id',
    'name',
    'version',
    'destination',
    'ordering_key as "key"',
    'document',
    'document_sha256 as "documentSha256"',
    'correlation_id as "correlationId"',
    'trace_parent as "traceParent"',
    'trace_state as "traceState"',
    'send_deadline as "sendDeadline"',
    'send_count as "sendCount"',
    'failure_count as "failureCount"',
    'created_at as "createdAt"',
    `last_error = '${abandonedError}' as "wasAbandoned"`,
  ].join(', '),
);
