/** How an attempt ended, as its executor saw it. */
export type Outcome =
  | { readonly kind: 'returned'; readonly value: unknown }
  | { readonly kind: 'threw'; readonly error: unknown }
  /** The stored payload doesn't match the definition, so the handler never started. */
  | { readonly kind: 'payload_invalid'; readonly error: unknown }
  /** The timeout expired before the handler ended. */
  | { readonly kind: 'timed_out'; readonly error: unknown }
  /** A cancellation was requested, the signal was aborted, and the handler threw. */
  | { readonly kind: 'cancelled'; readonly error: unknown };
