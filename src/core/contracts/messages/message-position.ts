import type { Micros } from '../../basics/time.ts';

/** The position of a message in a list, for keyset pagination. */
export interface MessagePosition {
  /** The sort key: when an outgoing message was added, or when a received one was dead-lettered. */
  readonly at: Micros;
  readonly id: string;
  /** The consumer name of a received message; empty for an outgoing one. */
  readonly consumer: string;
}
