import type { JobsEvent } from './events.ts';
import type { Logger } from '../basics/logger.ts';

/**
 * Logs the events that an operator should see. Per-job events are logged only if the job ended in a state that needs an
 * operator, or if its handler threw in the first attempt: the retries may take long, and the log would show nothing
 * about the job meanwhile.
 */
export function logEvent(logger: Logger, event: JobsEvent): void {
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
    case 'children_left_cancelled':
      return logger.warn(
        { ...event },
        'a job was retried or marked as succeeded, but its cancelled children stay cancelled; ' +
          '`retry(id, { children: true })` requeues them',
      );
    case 'jobs_purged':
      return logger.info({ ...event }, 'finished jobs were deleted by an operator');
    case 'dead_letters_purged':
      return logger.info({ ...event }, 'dead letters were deleted by an operator');
    case 'message_stopped':
      return logger.error({ ...event }, 'an outgoing message was moved to review; resend or discard it');
    case 'message_replayed':
      return logger.info({ ...event }, 'a received message was replayed by an operator');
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
  } else if (event.state === 'interrupted') {
    logger.warn({ ...event }, "a job was interrupted and won't be retried automatically");
  } else if (event.failureReason === 'handler_error' && event.state === 'queued' && event.attempt === 1) {
    logger.warn({ ...event }, 'a job failed and will be retried; only its first and final failures are logged');
  }
}
