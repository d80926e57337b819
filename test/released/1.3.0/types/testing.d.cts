import { DrainError, DrainLimitError, DrainOptions, DrainResult, StagedJob, TestClock, TestKit, testJobs } from "./types-BmCUoIp7.cjs";
export { type DrainError, DrainLimitError, type DrainOptions, type DrainResult, type StagedJob, TestClock, type TestKit, testJobs };
