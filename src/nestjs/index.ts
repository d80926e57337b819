export {
  ConsumeMessage,
  getJobsToken,
  HandleJob,
  InjectJobs,
  type ConsumeMessageOptions,
  type HandleJobOptions,
} from './decorators.ts';
export { handlersOf } from './handlers-of.ts';
export { JobsHealth, type JobsHealthResult } from './jobs-health.ts';
export { JobsModule } from './jobs-module.ts';
export type { JobsModuleAsyncOptions, JobsModuleOptions } from './module-options.ts';
