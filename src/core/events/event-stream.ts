import { msBetween, uptime, type Micros } from '../basics/clock.ts';
import { InvalidOptionError } from '../basics/errors.ts';
import { guardedLogger, type Logger } from '../basics/logger.ts';
import type { JobKey } from '../basics/job-key.ts';
import type { DoneBy } from '../contracts/audit-queries.ts';
import type { JobStore } from '../contracts/job-store.ts';
import type {
  CancelAnswer,
  StoreCancelAnswer,
  MarkSucceededAnswer,
  ResurrectAnswer,
  Resurrection,
  RetryAnswer,
} from '../contracts/operator-actions.ts';
import { handlerScope } from '../job/job-scope.ts';
import type { JobSnapshot } from '../job/snapshot.ts';
import type { JobState } from '../job/states.ts';
import type { EventJob, ExecutorLoop, JobsEvent, JobsEvents, JobsListener } from './events.ts';

interface Subscription {
  readonly listener: JobsListener;
  hasFailed: boolean;
}

/**
 * Delivers every event to its listeners, and logs those that operators should see. Use it for an executor on a custom
 * store; with `Jobs` and `MemoryJobs`, use their `events`.
 */
export class EventStream implements JobsEvents {
  readonly #logger: Logger;
  readonly #subscriptions = new Set<Subscription>();
  readonly #flapping = new FlappingLoops();

  constructor(logger: Logger) {
    this.#logger = guardedLogger(logger);
  }

  /** Whether there is at least one listener. */
  get isHeard(): boolean {
    return this.#subscriptions.size > 0;
  }

  /**
   * Whether an event about a job in this state would reach a listener or the log, which gets failed and interrupted
   * jobs.
   */
  hears(state: JobState): boolean {
    return this.isHeard || state === 'failed' || state === 'interrupted';
  }

  /** A view of this stream that can only subscribe. */
  get readable(): JobsEvents {
    return Object.freeze({ subscribe: (listener: JobsListener) => this.subscribe(listener) });
  }

  subscribe(listener: JobsListener): () => void {
    if (typeof listener !== 'function') {
      throw new InvalidOptionError('listener', 'be a function', listener);
    }

    const subscription = { listener, hasFailed: false };
    this.#subscriptions.add(subscription);

    return () => void this.#subscriptions.delete(subscription);
  }

  /** Logs the event and calls the listeners. Never throws. */
  emit(event: JobsEvent): void {
    if (this.#flapping.admits(event)) {
      logEvent(this.#logger, event);
    }
    if (this.isHeard) {
      Object.freeze(event);
      [...this.#subscriptions].forEach(subscription => this.#deliver(subscription, event));
    }
  }

  #deliver(subscription: Subscription, event: JobsEvent): void {
    try {
      // A listener serves all tenants, also when a handler's call emits the event.
      const answer: unknown = handlerScope.run('', () => subscription.listener(event));
      if (isThenable(answer)) {
        answer.then(undefined, (error: unknown) => this.#failed(subscription, error));
      }
    } catch (error) {
      this.#failed(subscription, error);
    }
  }

  #failed(subscription: Subscription, error: unknown): void {
    if (!subscription.hasFailed) {
      subscription.hasFailed = true;
      this.#logger.error(
        { event: 'event_listener_failed', error },
        'a listener of `jobs.events` failed; it stays subscribed, and further failures are not logged',
      );
    }
  }
}

function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | null | undefined)?.then === 'function';
}

/** Emits events immediately, or after the commit of the transaction that they belong to. */
export type EventEmitter = Pick<EventStream, 'isHeard' | 'emit'>;

/** Emits `job_staged` for each new job. Call it after the commit. */
export function emitStaged(events: EventEmitter, jobs: readonly JobSnapshot[]): void {
  if (events.isHeard) {
    for (const { scope, id, name, version, queue, state } of jobs) {
      events.emit({ event: 'job_staged', scope, id, name, version, queue, state });
    }
  }
}

/** Cancels a job, and emits `cancel_requested`. */
export async function cancelAndEmit(
  store: Pick<JobStore, 'cancel'>,
  events: EventEmitter,
  { scope, id }: JobKey,
  options: NonNullable<Parameters<JobStore['cancel']>[1]>,
): Promise<CancelAnswer> {
  const answer = await store.cancel({ scope, id }, options);
  emitCancelled(events, { scope, id }, answer, options);

  return answer === 'withdrawn' ? 'finished' : answer;
}

/** Emits `cancel_requested` only if the job is cancelled, or asked to stop. */
export function emitCancelled(
  events: EventEmitter,
  { scope, id }: JobKey,
  stored: StoreCancelAnswer,
  { reason = null, actor }: { readonly reason?: string | null } & DoneBy,
): void {
  if (events.isHeard && isCancelled(stored)) {
    const answer = stored === 'requested' ? stored : 'cancelled';
    events.emit({ event: 'cancel_requested', scope, id, answer, reason, actor: actor ?? null });
  }
}

/** Requeues a finished job, and emits `job_retried`. */
export async function retryAndEmit(
  store: Pick<JobStore, 'retry'>,
  events: EventEmitter,
  { scope, id }: JobKey,
  options: Parameters<JobStore['retry']>[1],
): Promise<RetryAnswer> {
  const state = await store.retry({ scope, id }, options);
  emitRetried(events, { scope, id }, state, options);

  return state;
}

export function emitRetried(
  events: EventEmitter,
  { scope, id }: JobKey,
  state: RetryAnswer | null,
  { actor }: DoneBy,
): void {
  if (events.isHeard && isRequeued(state)) {
    events.emit({ event: 'job_retried', scope, id, state, actor: actor ?? null });
  }
}

/** Requeues a finished job with a fresh set of attempts, and emits `job_resurrected`. */
export async function resurrectAndEmit(
  store: Pick<JobStore, 'resurrect'>,
  events: EventEmitter,
  { scope, id }: JobKey,
  how: Resurrection,
): Promise<ResurrectAnswer> {
  const state = await store.resurrect({ scope, id }, how);
  emitResurrected(events, { scope, id }, state, how);

  return state;
}

export function emitResurrected(
  events: EventEmitter,
  { scope, id }: JobKey,
  state: RetryAnswer | null,
  { repair, actor }: Resurrection,
): void {
  if (events.isHeard && isRequeued(state)) {
    events.emit({ event: 'job_resurrected', scope, id, state, repaired: repair !== undefined, actor: actor ?? null });
  }
}

/** Marks a job as succeeded, and emits `job_marked_succeeded` unless it had already succeeded. */
export async function markSucceededAndEmit(
  store: Pick<JobStore, 'markSucceeded'>,
  events: EventEmitter,
  { scope, id }: JobKey,
  how: Parameters<JobStore['markSucceeded']>[1],
): Promise<MarkSucceededAnswer> {
  const answer = await store.markSucceeded({ scope, id }, how);
  if (answer !== 'marked') {
    return answer;
  }

  if (events.isHeard) {
    events.emit({ event: 'job_marked_succeeded', scope, id, resultRef: how.resultRef, actor: how.actor ?? null });
  }
  return 'succeeded';
}

export function isCancelled(answer: StoreCancelAnswer): boolean {
  return answer !== 'finished' && answer !== 'not_found';
}

export function isRequeued(answer: RetryAnswer | null): answer is 'queued' | 'awaiting' {
  return answer === 'queued' || answer === 'awaiting';
}

/** An awaiting job with its new state, or a job that was merged into another. */
export type ResolvedJob = EventJob &
  ({ readonly state: 'queued' | 'cancelled' } | { readonly state: 'merged'; readonly into: string });

/** Returns a function that emits `job_resolved` and `job_merged`. Call it after the commit. */
export function resolvedEmitter(events: EventStream): (jobs: readonly ResolvedJob[]) => void {
  return jobs => {
    if (events.isHeard) {
      for (const job of jobs) {
        const { scope, id, name, version, queue } = job;
        events.emit(
          job.state === 'merged'
            ? { event: 'job_merged', scope, id, name, version, queue, into: job.into }
            : { event: 'job_resolved', scope, id, name, version, queue, state: job.state },
        );
      }
    }
  };
}

/** What to report of a merge: the jobs that it deleted, and the survivor if it was queued. */
export function resolvedBy(merge: {
  readonly survivor: EventJob;
  readonly patch?: { readonly state: string };
  readonly duplicates: readonly EventJob[];
  readonly replacedHolder?: EventJob;
}): ResolvedJob[] {
  const { survivor, patch, duplicates, replacedHolder } = merge;
  const deleted = replacedHolder === undefined ? duplicates : [replacedHolder, ...duplicates];

  return [
    ...deleted.map(job => ({ ...job, state: 'merged' as const, into: survivor.id })),
    ...(patch?.state === 'queued' ? [{ ...survivor, state: 'queued' as const }] : []),
  ];
}

/**
 * Logs the events that an operator should see. Per-job events are logged only if the job ended in a state that needs an
 * operator, or if its handler threw in the first attempt: the retries may take long, and the log would show nothing
 * about the job meanwhile.
 */
function logEvent(logger: Logger, event: JobsEvent): void {
  switch (event.event) {
    case 'attempt_settled':
    case 'attempt_recovered':
      return logEnding(logger, event);
    case 'attempt_lost':
      return logger.warn({ ...event }, 'an attempt no longer owns its job; nothing was written');
    case 'attempt_missing':
      return logger.error(
        { ...event },
        'the row of an attempt is missing, so nothing was written; its job stays running',
      );
    case 'recurring_fired':
      return logger.info({ ...event }, 'a recurring job fired');
    case 'schedule_broken':
      return logger.error(
        { ...event },
        "this process can't parse a recurring job and skips it; other executors may still fire it",
      );
    case 'executor_started':
      return logger.info(
        { ...event },
        `executor started${event.connections === null ? '' : `; it may use ${event.connections} connections`}`,
      );
    case 'executor_stopped':
      return logger.info({ ...event }, 'executor stopped');
    case 'lease_lost':
      return logger.error(
        { ...event },
        'the executor lost its lease, or its row was deleted; its running attempts were aborted, and it registers again',
      );
    case 'executors_lapsed':
      return logger.warn({ ...event }, 'executors stopped renewing their leases; their jobs are being recovered');
    case 'loop_failed': {
      const fields = { event: `${event.loop}_failed`, error: event.error };
      return logger.error(fields, `${event.loop} failed; retrying`);
    }
    case 'loop_recovered':
      return logger.info({ event: `${event.loop}_recovered` }, `${event.loop} recovered`);
    case 'jobs_purged':
      return logger.info({ ...event }, 'finished jobs were deleted by an operator');
    case 'dead_letters_purged':
      return logger.info({ ...event }, 'dead letters were deleted by an operator');
    case 'message_stopped':
      return logger.error({ ...event }, 'an outgoing message was moved to review; resend or discard it');
    case 'message_replayed':
      return logger.info({ ...event }, 'a received message was replayed by an operator');
    case 'received_messages_discarded':
      return logger.info({ ...event }, 'received messages were discarded by an operator');
    case 'messages_resent':
      return logger.info({ ...event }, 'outgoing messages were resent by an operator');
    case 'messages_discarded':
      return logger.info({ ...event }, 'outgoing messages were discarded by an operator');
    case 'messages_sent':
    case 'message_failed':
    case 'job_staged':
    case 'cancel_requested':
    case 'job_retried':
    case 'job_resurrected':
    case 'job_marked_succeeded':
    case 'signal_sent':
    case 'job_resolved':
    case 'job_merged':
    case 'job_expired':
    case 'attempt_started':
    case 'attempt_progressed':
    case 'step_done':
    case 'attempt_released':
      return;
  }
}

function logEnding(logger: Logger, event: JobsEvent<'attempt_settled' | 'attempt_recovered'>): void {
  if (event.state === 'failed') {
    logger.error({ ...event }, 'a job failed permanently');
  } else if (event.state === 'interrupted' && 'outcome' in event && event.outcome === 'failed') {
    logger.error({ ...event }, 'a job failed, and holds its ordered key until you resurrect or cancel it');
  } else if (event.state === 'interrupted') {
    logger.warn({ ...event }, "a job was interrupted and won't be retried automatically");
  } else if (event.failureReason === 'handler_error' && event.state === 'queued' && event.attempt === 1) {
    logger.warn({ ...event }, 'a job failed and will be retried; only its first and final failures are logged');
  }
}

const periodMs = 60_000;
const maxRelapses = 5;

interface History {
  readonly since: Micros;
  /** Failures that followed a recovery. In one outage, each executor of the process reports a failure. */
  relapses: number;
  hasRecovered: boolean;
}

/** Keeps a background loop that fails and recovers in turn, as on an unreliable network, from flooding the log. */
class FlappingLoops {
  readonly #histories = new Map<ExecutorLoop, History>();

  /**
   * Records an event, and returns whether to log it. A loop's last entry before a pause is a failure, so that the log
   * never ends with a recovery while the loop is failing.
   */
  admits(event: JobsEvent): boolean {
    if (event.event !== 'loop_failed' && event.event !== 'loop_recovered') {
      return true;
    }

    const history = this.#historyOf(event.loop);
    const isLogged = history.relapses < maxRelapses;
    if (event.event === 'loop_failed' && history.hasRecovered) {
      history.relapses++;
    }
    history.hasRecovered = event.event === 'loop_recovered';

    return isLogged;
  }

  #historyOf(loop: ExecutorLoop): History {
    const now = uptime.now();
    const known = this.#histories.get(loop);
    if (known !== undefined && msBetween(known.since, now) < periodMs) {
      return known;
    }

    const history = { since: now, relapses: 0, hasRecovered: false };
    this.#histories.set(loop, history);
    return history;
  }
}
