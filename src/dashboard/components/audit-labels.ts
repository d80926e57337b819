import type { AuditAction } from '../../index.ts';

/** The phrase that follows the actor's name: "ann retried it". */
export const auditPhrases: Readonly<Record<AuditAction, string>> = {
  cancel: 'cancelled it',
  retry: 'retried it',
  resurrect: 'retried it',
  mark_succeeded: 'marked it as succeeded',
  run_now: 'made it due now',
  repair: 'edited it',
  purge: 'deleted it',
  pause_queue: 'paused it',
  resume_queue: 'resumed it',
  limit_queue: 'changed its concurrency limit',
  limit_key: 'changed its limits',
  pause_key: 'paused it',
  resume_key: 'resumed it',
  pause_recurring: 'paused it',
  resume_recurring: 'resumed it',
  remove_recurring: 'removed it',
  run_recurring: 'ran it',
  resend_message: 'resent it',
  discard_message: 'discarded it',
  replay_message: 'replayed it',
};

/** Standalone labels for audit actions, worded like the buttons. */
export const auditLabels: Readonly<Record<AuditAction, string>> = {
  cancel: 'cancel',
  retry: 'retry with remaining attempts',
  resurrect: 'retry with new attempts',
  mark_succeeded: 'mark as succeeded',
  run_now: 'run now',
  repair: 'edit',
  purge: 'delete',
  pause_queue: 'pause queue',
  resume_queue: 'resume queue',
  limit_queue: 'set concurrency limit',
  limit_key: 'set limits of key',
  pause_key: 'pause limit key',
  resume_key: 'resume limit key',
  pause_recurring: 'pause recurring job',
  resume_recurring: 'resume recurring job',
  remove_recurring: 'remove recurring job',
  run_recurring: 'run recurring job',
  resend_message: 'resend message',
  discard_message: 'discard message',
  replay_message: 'replay message',
};
