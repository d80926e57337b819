// Test helpers for applications: a fake clock, access to staged jobs, and a drain that runs due jobs.
export { TestClock, testJobs, type StagedJob, type TestKit } from './test-kit.ts';
export { DrainLimitError, type DrainOptions } from './drain.ts';
export type { InlineOptions, InlineRun } from './inline.ts';
export { JobBlockedError } from './job-end.ts';
export type { DrainError, DrainResult } from './drain-result.ts';
