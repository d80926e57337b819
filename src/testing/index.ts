// Test helpers for applications: a fake clock, access to staged jobs, and a drain that runs due jobs.
export { testJobs, type TestKit } from './test-kit.ts';
export { TestClock } from './test-clock.ts';
export { DrainLimitError } from './drain-limit-error.ts';
export type { DrainOptions } from './drain.ts';
export type { DrainError, DrainResult } from './drain-result.ts';
export type { StagedJob } from './staged-job.ts';
