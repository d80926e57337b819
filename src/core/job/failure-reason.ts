/** Why a job or an attempt didn't succeed. These values are stable, and are stored next to the error. */
export const failureReasons = [
  'handler_error',
  'attempts_exhausted',
  'permanent_error',
  'throttled',
  'timeout',
  'retry_lifetime_expired',
  'payload_invalid',
  'result_invalid',
  'cancel_requested',
  'cancelled_by_parent',
  'lease_lapsed',
  'instance_restart',
  'shutdown',
] as const;
/** Why an attempt or a job didn't succeed; one of `failureReasons`. */
export type FailureReason = (typeof failureReasons)[number];
