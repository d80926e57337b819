import { AnyDefinition, Duration, JobSnapshot, Payload } from "./definition-D7VyFLOu.mjs";
import { SettableClock, TestBench, testBench } from "./test-bench-DISjVbvt.mjs";
import { RegisteredHandler } from "./handler-Ha_QvaIY.mjs";
import { JobKey } from "./time-Ca2RJFko.mjs";
import { JobsError } from "./errors-CaYAPlQt.mjs";
interface DrainError extends JobKey {
    readonly name: string;
    readonly attempt: number;
    readonly error: unknown;
}
interface DrainResult {
    readonly succeeded: number;
    readonly failed: number;
    readonly rescheduled: number;
    readonly snoozed: number;
    readonly cancelled: number;
    readonly lost: number;
    readonly errors: readonly DrainError[];
    readonly nextDueAt: Date | null;
}
interface DrainOptions<Em> {
    readonly handlers: ReadonlyArray<RegisteredHandler<never>>;
    readonly em?: Em;
    readonly limit?: number;
    readonly throwErrors?: boolean;
}
interface StagedJob<P> extends JobSnapshot {
    readonly payload: P;
    readonly payloadText: string;
}
declare class TestClock {
    #private;
    constructor(clock: SettableClock);
    get now(): Date;
    advance(by: Duration): void;
    set(to: Date): void;
    restore(): void;
}
interface TestKit<Em> {
    readonly clock: TestClock;
    staged<D extends AnyDefinition>(em: Em, definition: D): Promise<Array<StagedJob<Payload<D>>>>;
    staged(em: Em): Promise<Array<StagedJob<unknown>>>;
    drain(options: DrainOptions<Em>): Promise<DrainResult>;
}
declare function testJobs<Em>(jobs: {
    readonly [testBench]: TestBench<Em>;
}): TestKit<Em>;
declare class DrainLimitError extends JobsError {
    readonly code = "DRAIN_LIMIT";
    readonly limit: number;
    constructor(limit: number);
}
export { type DrainError, DrainLimitError, type DrainOptions, type DrainResult, type StagedJob, TestClock, type TestKit, testJobs };
