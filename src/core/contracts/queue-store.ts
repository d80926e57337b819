/** The settings of a queue, for all executors. A queue without a row has the defaults. */
export interface QueueSettings {
  readonly name: string;
  /** Whether starting its jobs is suspended. Running jobs continue. @default false */
  readonly isPaused: boolean;
  /** The concurrency limit across all executors. @default null: no limit */
  readonly maxRunning: number | null;
  /** The `actor` of the last change to these settings; null if none was given. */
  readonly changedBy: string | null;
  readonly updatedAt: Date;
}

/** The part of a store that holds queue settings. Setting a pause keeps the concurrency limit, and the reverse. */
export interface QueueStore {
  /** Pauses or resumes a queue. */
  setQueuePaused(name: string, isPaused: boolean, actor: string | null): Promise<void>;
  /**
   * Sets the concurrency limit; null removes it. Executors count the queue's running jobs under a lock when they claim
   * jobs, so together they never exceed it.
   */
  setQueueLimit(name: string, maxRunning: number | null, actor: string | null): Promise<void>;
  /** Returns all stored queue settings, ordered by name. */
  queueSettings(): Promise<QueueSettings[]>;
}
