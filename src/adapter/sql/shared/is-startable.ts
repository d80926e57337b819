import { Raw } from '../statement.ts';

/** Whether a queued job has an attempt left and no cancel request. Only an edit by SQL makes this false. */
export function isStartable(job?: string): Raw {
  const prefix = job === undefined ? '' : `${job}.`;
  return new Raw(`(${prefix}cancel_requested_at is null and ${prefix}attempt_count < ${prefix}attempt_limit)`);
}
