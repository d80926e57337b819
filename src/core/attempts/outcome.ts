/** How an attempt ended, as its executor saw it. */
export type Outcome =
  | { readonly kind: 'returned'; readonly value: unknown }
  | { readonly kind: 'threw'; readonly error: unknown }
  /** The stored payload doesn't match the definition, so the handler never started. */
  | { readonly kind: 'payload_invalid'; readonly error: unknown }
  /** `job.transactional()` was rolled back because its callback returned an invalid result. */
  | { readonly kind: 'result_invalid'; readonly error: unknown }
  /** The timeout expired before the handler ended. An abandoned handler may still be running. */
  | { readonly kind: 'timed_out'; readonly error: unknown; readonly isAbandoned?: boolean }
  /** A cancellation was requested, the signal was aborted, and the handler threw. */
  | { readonly kind: 'cancelled'; readonly error: unknown };

/** The returned value of an attempt whose middleware skipped the handler or caught its error. */
export const noResult = Symbol('no result');
