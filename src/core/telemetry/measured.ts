import { runDetached } from '../loops/run-detached.ts';
import type { Submission } from '../job/submission.ts';
import type { JobsTelemetry } from './telemetry.ts';

type Store<T> = (submissions: readonly Submission[]) => Promise<T>;

/**
 * Wraps `store`, the function that inserts submitted jobs, in the `send` telemetry hook. Without telemetry it returns
 * `store` itself, which adds no allocation or await per job.
 */
export function measured<T>(
  telemetry: JobsTelemetry | undefined,
  operation: 'stage' | 'submit',
  store: Store<T>,
): Store<T> {
  return telemetry === undefined
    ? store
    : submissions => telemetry.send(operation, submissions, () => store(submissions));
}

/** Returns a function that runs background loops outside any request context and trace. */
export function detachedBy(telemetry: JobsTelemetry | undefined): <T>(work: () => T) => T {
  return telemetry === undefined ? runDetached : work => runDetached(() => telemetry.detached(work));
}
