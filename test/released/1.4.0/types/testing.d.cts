import { DrainError, DrainLimitError, DrainOptions, DrainResult, StagedJob, TestClock, TestKit, testJobs } from "./types-C4v-XIz8.cjs";
export { type DrainError, DrainLimitError, type DrainOptions, type DrainResult, type StagedJob, TestClock, type TestKit, testJobs };
