import { DrainError, DrainLimitError, DrainOptions, DrainResult, StagedJob, TestClock, TestKit, testJobs } from "./types-DZqkyUjl.cjs";
export { type DrainError, DrainLimitError, type DrainOptions, type DrainResult, type StagedJob, TestClock, type TestKit, testJobs };
