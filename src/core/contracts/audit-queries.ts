import type { Instant } from '../input/instant.ts';
import type { Micros } from '../basics/clock.ts';

/** The operator actions in the audit trail: on jobs, queues, limit keys, recurring jobs and messages. */
export const auditActions = [
  'cancel',
  'retry',
  'resurrect',
  'mark_succeeded',
  'run_now',
  'run_again',
  'repair',
  'signal',
  'purge',
  'pause_queue',
  'resume_queue',
  'limit_queue',
  'pause_key',
  'resume_key',
  'limit_key',
  'pause_recurring',
  'resume_recurring',
  'remove_recurring',
  'run_recurring',
  'resend_message',
  'discard_message',
  'replay_message',
] as const;
/** Later versions may add actions. */
export type AuditAction = (typeof auditActions)[number];

/** An operator action that was called with an `actor`. It never contains a payload. */
export interface AuditEntry {
  /** Ids sort chronologically. */
  readonly id: string;
  readonly at: Date;
  readonly actor: string;
  readonly action: AuditAction;
  /** Null for an action on a queue, a limit key or a message, or a bulk call across all scopes. */
  readonly scope: string | null;
  /**
   * The id of the job, recurring job or message, the queue name or the limit key. Null for a bulk call, whose jobs have their own
   * entries.
   */
  readonly target: string | null;
  /** The result for the target, such as `queued`. Null for a bulk call. */
  readonly answer: string | null;
  /** The entry id of the bulk call that made this change; null for a single call. */
  readonly callId: string | null;
  /**
   * The other arguments, such as the filter of a bulk call, a cancel reason or a concurrency limit. For `limit_key`, it is
   * `{ concurrency, rate: { max, perMs } }`, each null if not overridden. For a received message, it has the `consumer`.
   */
  readonly details: Readonly<Record<string, unknown>>;
}

/** Selects audit entries. All conditions must hold; an array matches any of its values. */
export interface AuditFilter {
  readonly actors?: readonly string[];
  readonly actions?: readonly AuditAction[];
  /** Omit it to select all scopes, and entries without a scope. */
  readonly scope?: string;
  /** Ids of jobs, recurring jobs and messages, names of queues, and limit keys. */
  readonly targets?: readonly string[];
  /** Selects the changes of this bulk call. */
  readonly callId?: string;
  /** Recorded at or after this time. */
  readonly from?: Instant;
  /** Recorded before this time. */
  readonly before?: Instant;
}

/** Who performs an operator action, and as part of which bulk call, for the audit trail. */
export interface DoneBy {
  readonly actor?: string | undefined;
  /** The return value of `noteCall`, if the change is part of a bulk call. */
  readonly callId?: string | undefined;
}

/** The audit record of an operator call that changes many jobs or messages, written before the first change. */
export interface BulkCall {
  readonly actor: string;
  readonly action: AuditAction;
  /** Null if the call spans all scopes, or its targets (messages) have no scope. */
  readonly scope: string | null;
  readonly details: Readonly<Record<string, unknown>>;
}

/**
 * The audit trail. A call that changes something records its `actor` in the same transaction.
 */
export interface AuditQueries {
  /**
   * Records a bulk call before it changes anything. Returns the `callId` of its changes, or null without an actor.
   */
  noteCall(call: BulkCall): Promise<string | null>;
  /** Lists entries, newest first. Scans a bounded number of entries for any filter. `page.after` is an entry id. */
  audit(filter: AuditFilter, page: { readonly after: string | null; readonly limit: number }): Promise<AuditAnswer>;
  /** Deletes at most `limit` entries older than `before`, and returns how many it deleted. */
  pruneAudit(before: Micros, limit: number): Promise<number>;
}

/** A page of the audit trail, as a store returns it. */
export interface AuditAnswer {
  readonly entries: readonly AuditEntry[];
  /** The `after` of the next page; null on the last page. */
  readonly next: string | null;
  /** The time of the oldest entry scanned, if the scan limit was reached before the page was full. */
  readonly searchedTo: Micros | null;
}
