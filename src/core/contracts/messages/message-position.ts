import type { Micros } from '../../basics/time.ts';

/** The position of a message in a list, for keyset pagination. */
export interface MessagePosition {
  /** The timestamp by which the list is sorted. */
  readonly at: Micros;
  readonly id: string;
  /** Empty for an outgoing message. */
  readonly consumer: string;
}
