import { DrainError, DrainLimitError, DrainOptions, DrainResult, StagedJob, TestClock, TestKit, testJobs } from "./types-e93dab67.cjs";
export { type DrainError, DrainLimitError, type DrainOptions, type DrainResult, type StagedJob, TestClock, type TestKit, testJobs };
