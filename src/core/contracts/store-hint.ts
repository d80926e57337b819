import type { JobKey } from '../basics/job-key.ts';
import type { DueLane, NotifiedLane } from './due-lane.ts';

/**
 * A notification from a store to executors. `due`: jobs may be due; `lanes`, if present, counts the new jobs by queue,
 * definition and priority. `recurring`: recurring jobs were changed. `cancel`: a running job was cancelled. `room`: a
 * job of a queue with a concurrency limit has ended, so another may start. `missed`: notifications may have been lost.
 */
export type StoreHint =
  | { readonly kind: 'due'; readonly lanes?: readonly DueLane[] }
  | { readonly kind: 'recurring' }
  | { readonly kind: 'cancel'; readonly key: JobKey }
  | { readonly kind: 'room' }
  | { readonly kind: 'missed' };

/**
 * A `due` notification of a built-in store whose jobs may not be due yet. Its lanes aren't in `lanes`, which promises
 * due jobs, so a listener that doesn't know `laterLanes` polls.
 */
export interface DueLaterHint {
  readonly kind: 'due';
  readonly laterLanes?: readonly NotifiedLane[];
}

/** A wake-up notification. `message`: outgoing messages were committed, or can be sent again. */
export type Hint = StoreHint | { readonly kind: 'message' };

export type HintListener = (hint: Hint) => void;
