import type { ActorOption } from '../actor.ts';

/** The options of a call that changes many jobs or messages. */
export interface BulkOptions extends ActorOption {
  /** Who performs the action; stored with the jobs as `changedBy`. Up to 255 characters. */
  readonly actor?: string;
  /**
   * The maximum number of jobs to change, 1 to 1,000, newest first. Jobs that can't be changed are skipped and don't
   * count. `'all'` continues until nothing is left, in batches of a few hundred jobs that are committed separately.
   */
  readonly limit: number | 'all';
  /** A dry run: counts without changing anything. @default false */
  readonly preview?: boolean;
  /** Called after each batch with the running totals. If it throws, the call rejects with that error. */
  readonly onProgress?: (soFar: BulkAnswer) => void;
}

/** How many jobs a bulk call examined, and how many of them it changed. */
export interface BulkAnswer {
  readonly matched: number;
  /** With `preview`: how many would be changed, ignoring that dependencies may block some. */
  readonly affected: number;
}
