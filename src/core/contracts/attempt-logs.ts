import type { JobKey } from '../basics/job-key.ts';
import type { JobLogLine } from '../job/log.ts';
import type { AttemptRef, Progress } from './attempt.ts';

/** A store that has these methods also stores the `log` of a `ProgressWithLog`. */
export interface LogStore {
  /** The lines of the job's newest attempts that have any, oldest first. */
  logs(key: JobKey, lastAttempts: number): Promise<JobLogLine[]>;
  /** Replaces the log of a settled attempt. Returns false if it has no row. */
  replaceAttemptLog(attempt: AttemptRef, log: string): Promise<boolean>;
}

/** The progress of a report or a settlement, with the attempt's whole log. Without `log`, the stored one is kept. */
export interface ProgressWithLog extends Progress {
  readonly log?: string;
}

export function logIn(progress: ProgressWithLog | null): string | undefined {
  return progress?.log;
}

/** The default leaves the stored progress unchanged. */
export function withLog(progress: Progress | null, log: string): ProgressWithLog {
  return { value: 0, message: null, ...progress, log };
}
