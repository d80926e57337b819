import { diag } from '@opentelemetry/api';

/**
 * Catches errors from the SDK or from the application's samplers and processors, so that they can't fail a job. They go
 * to OpenTelemetry's diagnostic logger.
 */
export function guardSdkCall<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch (error) {
    diag.error('mikro-orm-jobs: an OpenTelemetry call threw; jobs are not affected', error);
    return undefined;
  }
}
