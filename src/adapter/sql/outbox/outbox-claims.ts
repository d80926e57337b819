import type { Micros } from '../../../core/basics/time.ts';
import type { OutboxState, StopCode } from '../../../core/messages/outbox-states.ts';
import { Raw } from '../statement.ts';

/**
 * The messages that an outbox relay (`jobs.relay()`, which sends them) claims, and the fencing token and lease that it
 * sets on them.
 */
export type MessageClaim = {
  readonly token: string;
  readonly now: Micros;
  readonly leaseUntil: Micros;
  /** Maximum jitter: a message with no recorded outcome is due again up to this long after its lease expires. */
  readonly spread: Micros;
} & (
  | { readonly of: 'unordered'; readonly from: Micros; readonly limit: number }
  | { readonly of: 'ids'; readonly ids: readonly string[] }
);

/**
 * The outcome of sending one outbox message: `new_…` holds its new column values. Fields that don't apply are omitted.
 */
export interface MessageOutcomeRow {
  readonly id: string;
  readonly new_state: OutboxState;
  readonly new_next_send_at?: Micros;
  readonly new_stop_code?: StopCode;
  readonly new_error?: string;
  readonly new_receipt?: string;
  readonly new_finished_at?: Micros;
  /** Added to `failure_count`: 1 if the send failed, otherwise 0. */
  readonly failures: number;
  /** Subtracted from `send_count`: 1 if the message can't have reached the receiver, otherwise 0. */
  readonly unsent: number;
}

export const outcomeColumns = [
  'id',
  'new_state',
  'new_next_send_at',
  'new_stop_code',
  'new_error',
  'new_receipt',
  'new_finished_at',
  'failures',
  'unsent',
] as const satisfies ReadonlyArray<keyof MessageOutcomeRow>;

/** The `set` list that records the `MessageOutcomeRow` `o` in its message. */
export const outcomeAssignments = new Raw(`
  state = o.new_state, lock_token = null, lease_until = null, next_send_at = coalesce(o.new_next_send_at, next_send_at),
  stop_code = o.new_stop_code, last_error = coalesce(o.new_error, last_error), receipt = o.new_receipt,
  finished_at = o.new_finished_at, failure_count = failure_count + o.failures, send_count = send_count - o.unsent
`);

/** The `last_error` of a message that is claimed again after the lease of the relay that was sending it expired. */
export const abandonedError = 'The lease expired during sending: the relay crashed, was blocked or lost the database.';

/** The columns that a claim returns to the relay. */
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
