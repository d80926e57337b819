import { Inject } from '@nestjs/common';
import { Jobs } from '../jobs.ts';

/** Returns the injection token of `Jobs`: the class itself, or the token for the ORM with this `contextName`. */
export function getJobsToken(contextName?: string): typeof Jobs | string {
  return contextName === undefined ? Jobs : `${contextName}_Jobs`;
}

/**
 * Injects the `Jobs` of the ORM with this `contextName`. Without a name, it is the same as injecting `Jobs` by type.
 */
export function InjectJobs(contextName?: string): ParameterDecorator & PropertyDecorator {
  return Inject(getJobsToken(contextName));
}
