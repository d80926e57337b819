import { DrainError, DrainLimitError, DrainOptions, DrainResult, StagedJob, TestClock, TestKit, testJobs } from "./types-7bU_OyIX.cjs";
export { type DrainError, DrainLimitError, type DrainOptions, type DrainResult, type StagedJob, TestClock, type TestKit, testJobs };
