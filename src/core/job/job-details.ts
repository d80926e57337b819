import type { JobKey } from '../basics/job-key.ts';
import type { JobFailure } from './failure-job.ts';
import type { Keep } from './keep.ts';
import type { JobSnapshot } from './snapshot.ts';
import type { TraceContext } from './trace-context.ts';

/** A job snapshot plus the fields that job lists omit, such as the payload and trace context. */
export interface JobDetails extends JobSnapshot {
  /** The submitted JSON string, byte for byte. */
  readonly payload: string;
  /** The JSON string that an operator substituted and that the job now runs with; null if it wasn't repaired. */
  readonly repairedPayload: string | null;
  /** The stored result as a JSON string. Absent unless a job whose definition has `result` has succeeded with one. */
  readonly result?: string;
  /** The trace context of the request that created the job; null if there was none. */
  readonly trace: TraceContext | null;
  /** The timeout of one attempt in milliseconds; null if the definition's applies. */
  readonly timeoutMs: number | null;
  /** No retry starts after this time; null for no limit. */
  readonly retryUntil: Date | null;
  /** The executor that is running the job; null if it isn't running. */
  readonly executorId: string | null;
  /** What is kept of the job after it succeeds. Absent means `'everything'`. */
  readonly keep?: Keep;
  /** For a failure job (`onFailure`): the job that failed, and why. Absent for other jobs. */
  readonly failure?: JobFailure;
}

/** The dependency graph of a job: its direct and indirect parents and children. */
export interface JobFamily {
  /** The job itself, then the others, by the number of dependencies between them and the job. */
  readonly jobs: readonly JobSnapshot[];
  /** The dependencies between these jobs. */
  readonly edges: readonly JobEdge[];
  /** Whether the graph has more jobs than the `limit` passed to `family()`, so that some are missing. */
  readonly isMore: boolean;
}

/** A dependency: the child waits for the parent. */
export interface JobEdge {
  readonly parentId: JobKey['id'];
  readonly childId: JobKey['id'];
}
