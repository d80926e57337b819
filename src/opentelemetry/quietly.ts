import { diag } from '@opentelemetry/api';

/** Runs what may throw in an SDK, or in a sampler or processor of the host: that costs no job, and is told to OpenTelemetry's own log. */
export function quietly<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch (error) {
    diag.error('mikro-orm-jobs: an OpenTelemetry call threw; jobs are not affected', error);
    return undefined;
  }
}
