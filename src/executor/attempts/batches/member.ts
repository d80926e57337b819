import type { JobBatching } from '../../../core/attempts/batch-handler.ts';
import type { AnyDefinition } from '../../../core/job/definition.ts';
import type { RunningAttempt } from '../running-attempt.ts';
import type { JobParts } from '../running-job.ts';
import type { BatchedJob } from './batched-job.ts';

/** An attempt whose handler has called a batch handler. */
export interface Member<Em> {
  readonly run: RunningAttempt;
  readonly job: BatchedJob<unknown>;
  readonly parts: JobParts<unknown, Em>;
  readonly definition: AnyDefinition;
  readonly batching: JobBatching;
  /** The baggage that is active in its handler, which middleware may have changed. */
  readonly baggage: string | null;
  /** A copy of the payload for the shared transaction, so that the job's own is unchanged after a rollback. */
  sharedPayload: unknown;
}
