import type { JobKey } from '../basics/job-key.ts';
import type { JobSnapshot } from '../job/snapshot.ts';

/** The fields that show whether a job has changed. */
export type JobVersion = Pick<JobSnapshot, 'scope' | 'id' | 'createdAt' | 'revision' | 'state'>;

/** What `watch()` and `wait()` poll. The reads return those of the jobs that exist, in no particular order. */
export interface PolledJobs {
  /** How long a watch retries failed reads. */
  readonly retryForMs: number;
  versions(keys: readonly JobKey[]): Promise<readonly JobVersion[]>;
  snapshots(keys: readonly JobKey[]): Promise<readonly JobSnapshot[]>;
  /** False if a read may depend on the async context of its caller. */
  canShareStatements(): Promise<boolean>;
  isClosed(): boolean;
  /** Registers a listener that the ORM awaits before it closes. Returns a function that removes the listener. */
  beforeClose(listener: () => Promise<void>): () => void;
}
