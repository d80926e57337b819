import type { JobKey } from '../basics/job-key.ts';
import type { AttemptRef, SettlementOutcome } from '../contracts/attempt.ts';
import type { FailureReason, JobState } from '../job/states.ts';
import type { StepKind } from '../job/steps.ts';
import type { TraceContext } from '../job/trace-context.ts';
import type { StopCode } from '../messages/message.ts';

/** The job that an event is about. */
export interface EventJob extends JobKey {
  readonly name: string;
  readonly version: string;
  readonly queue: string;
}

/** The attempt that an event is about. Events never contain its fencing token. */
export interface EventAttempt extends EventJob {
  /** The attempt number, starting at 1. */
  readonly attempt: number;
}

/** The outgoing message that an event is about. Events never contain its content. */
export interface EventMessage {
  readonly id: string;
  readonly name: string;
  readonly version: string;
  readonly destination: string | null;
}

/**
 * The events of this process and their fields, which are stable. Events of other processes aren't reported. Durations
 * are in milliseconds.
 */
export interface EventFields {
  /** A new job was committed. Not emitted for a job that already existed. */
  readonly job_staged: EventJob & {
    /** `awaiting`: it waits for its parents, or to be merged with the other jobs of its `dedupe` key. */
    readonly state: JobState;
  };
  /** A job was cancelled. `cancelled`: it won't start. `requested`: it is running, and its signal will be aborted. */
  readonly cancel_requested: JobKey & {
    readonly answer: 'cancelled' | 'requested';
    readonly reason: string | null;
    readonly actor: string | null;
  };
  /** A finished job was requeued with its remaining attempts. `awaiting`: it waits for its parents again. */
  readonly job_retried: JobKey & { readonly state: 'queued' | 'awaiting'; readonly actor: string | null };
  /** A finished job was requeued with a fresh set of attempts. `repaired`: with a new payload. */
  readonly job_resurrected: JobKey & {
    readonly state: 'queued' | 'awaiting';
    readonly repaired: boolean;
    readonly actor: string | null;
  };
  /** An operator marked a failed or interrupted job as succeeded. */
  readonly job_marked_succeeded: JobKey & { readonly resultRef: string | null; readonly actor: string | null };
  /** A signal was committed. `name` is that of the job's definition. Events never contain a signal's value. */
  readonly signal_sent: JobKey & { readonly name: string; readonly signal: string };
  /** A job no longer waits for its parents or its `dedupe` key: it was `queued`, or `cancelled` because of a parent. */
  readonly job_resolved: EventJob & { readonly state: 'queued' | 'cancelled' };
  /** A job was deleted before it started, because the job with the id `into` runs for its `dedupe` key instead. */
  readonly job_merged: EventJob & { readonly into: string };
  /** A job failed because it didn't start within `expiresAfter`. It has no attempt, and so no attempt events. */
  readonly job_expired: EventJob & {
    /** From the job's due time to its expiry. */
    readonly waitMs: number;
  };
  /** A job was claimed, and its handler is starting. */
  readonly attempt_started: EventAttempt & {
    readonly executorId: string;
    /** From the job's due time to the start of the attempt. */
    readonly waitMs: number;
  };
  /** Progress was stored. Not emitted for the final progress, which is stored with the outcome. */
  readonly attempt_progressed: EventAttempt & {
    /** 0 to 100. */
    readonly progress: number;
    readonly message: string | null;
  };
  /** A step, a whole iteration or a wait was completed and stored. Not emitted when a later attempt replays it. */
  readonly step_done: EventAttempt & {
    /** The step's name, with its suffix. */
    readonly step: string;
    readonly kind: StepKind;
  };
  /** An attempt has ended, and its outcome is stored. */
  readonly attempt_settled: EventAttempt & {
    readonly outcome: SettlementOutcome;
    /** The job's new state: `cancelled` if a cancellation came first, whatever the outcome. */
    readonly state: JobState;
    readonly failureReason: FailureReason | null;
    /** The text stored for the error: its message, stack trace and causes, at most 8 KiB. */
    readonly error: string | null;
    /** When the next attempt is due, if there is one. */
    readonly nextRunAt: Date | null;
    /** The trace context with which the job was enqueued. */
    readonly trace?: TraceContext | null;
    readonly waitMs: number;
    /** From the start of the attempt to its end, excluding the write of its outcome. */
    readonly runMs: number;
  };
  /** An attempt no longer owns its job, so its outcome isn't written. */
  readonly attempt_lost: EventAttempt;
  /** The row of an attempt has been deleted, so nothing was written. Its job stays running. */
  readonly attempt_missing: EventAttempt;
  /** A claim was undone before its handler started; the attempt doesn't count. */
  readonly attempt_released: EventAttempt;
  /** An attempt was ended because its process died or a shutdown interrupted it. */
  readonly attempt_recovered: EventAttempt & {
    readonly state: 'queued' | 'interrupted' | 'cancelled';
    readonly failureReason: FailureReason;
  };
  /** An operator deleted `purged` finished jobs of a scope. */
  readonly jobs_purged: { readonly scope: string; readonly actor: string | null; readonly purged: number };
  /** An operator deleted `purged` dead letters (permanently failed jobs). */
  readonly dead_letters_purged: { readonly actor: string | null; readonly purged: number };
  /** Outgoing messages were sent; one event for each batch and destination. */
  readonly messages_sent: {
    readonly destination: string | null;
    readonly count: number;
    /** How long the oldest of them waited since it was added. */
    readonly longestWaitMs: number;
  };
  /** An outgoing message couldn't be sent, and will be retried. */
  readonly message_failed: EventMessage & {
    readonly failures: number;
    readonly nextSendAt: Date;
    readonly error: string;
  };
  /** An outgoing message was moved to `review`, where it waits for an operator. */
  readonly message_stopped: EventMessage & { readonly stopCode: StopCode; readonly error: string | null };
  /** An operator replayed a received message that had failed permanently. */
  readonly message_replayed: {
    readonly messageId: string;
    readonly consumer: string;
    readonly actor: string | null;
    readonly answer: 'resent' | 'waits_for_delivery';
  };
  /** An operator discarded `discarded` received messages that had failed permanently. */
  readonly received_messages_discarded: { readonly actor: string | null; readonly discarded: number };
  /** An operator resent `resent` outgoing messages. */
  readonly messages_resent: { readonly actor: string | null; readonly resent: number };
  /** An operator discarded `discarded` outgoing messages. */
  readonly messages_discarded: { readonly actor: string | null; readonly discarded: number };
  /** A recurring job fired. `skipped`: how many occurrences were skipped because an earlier job is active. */
  readonly recurring_fired: JobKey & { readonly created: number; readonly skipped: number };
  /**
   * This process can't parse a recurring job's cron expression, time zone or manually edited row, and leaves the job to
   * other executors. Emitted once for each expression.
   */
  readonly schedule_broken: JobKey & { readonly error: unknown };
  /**
   * An executor started. `recovered`: how many attempts of dead processes it recovered. `connections`: how many it may
   * use; null without a pool. `concurrency`: how many handlers it runs at once.
   */
  readonly executor_started: {
    readonly executorId: string;
    readonly name: string;
    readonly recovered: number;
    readonly connections: number | null;
    readonly concurrency?: number;
  };
  /**
   * An executor stopped. `recovered`: attempts that the shutdown interrupted. `unsettled`: outcomes that couldn't be
   * written.
   */
  readonly executor_stopped: { readonly executorId: string; readonly recovered: number; readonly unsettled: number };
  /** This executor lost its lease, or its row was deleted. Its handlers were aborted, and it registers again. */
  readonly lease_lost: { readonly executorId: string };
  /** This process declared the executors with these ids dead, because their leases expired. */
  readonly executors_lapsed: { readonly lapsed: readonly string[] };
  /** A background loop started to fail. It is retried, and further failures emit no event until it recovers. */
  readonly loop_failed: { readonly loop: ExecutorLoop; readonly error: unknown };
  /** A background loop that was reported by `loop_failed` works again. */
  readonly loop_recovered: { readonly loop: ExecutorLoop };
}

/**
 * The name of a background loop. Besides those listed, an executor has `'recover_merges'`, `'cancel_members'`,
 * `'unserved'`, `'prune_history'`, `'statistics'` and `'problems'`, and the outbox relay has `'relay'`.
 */
export type ExecutorLoop =
  | 'claim'
  | 'renew'
  | 'progress'
  | 'status'
  | 'recover_lapsed'
  | 'resolve'
  | 'prune'
  | 'prune_keys'
  | 'fire'
  | (string & {});

/** The name of an event. */
export type EventName = keyof EventFields;
/** An event. Its other fields depend on `event`. */
export type JobsEvent<Name extends EventName = EventName> = {
  [E in Name]: { readonly event: E } & EventFields[E];
}[Name];

/**
 * Called synchronously for every event, so it should return quickly. If it throws or rejects, the first error is
 * logged.
 */
export type JobsListener = (event: JobsEvent) => void | Promise<void>;

/** The events of this process, for logs, metrics, traces and tests. */
export interface JobsEvents {
  /** Adds a listener. @returns a function that removes the listener */
  subscribe(listener: JobsListener): () => void;
}

/**
 * The fields that identify an attempt in the log. The fencing token is omitted, so that a reader of the log can't
 * use it to write the attempt's outcome.
 */
export function attemptFields({ scope, id, attempt }: AttemptRef): { scope: string; id: string; attempt: number } {
  return { scope, id, attempt };
}

/** The fields that identify an attempt in an event, also without the fencing token. */
export function eventAttempt({ scope, id, name, version, queue, attempt }: EventAttempt): EventAttempt {
  return { scope, id, name, version, queue, attempt };
}
