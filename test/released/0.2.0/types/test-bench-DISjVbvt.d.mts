import { Clock, JobSnapshot, JobStore, StoreHint } from "./definition-D7VyFLOu.mjs";
import { Logger } from "./handler-Ha_QvaIY.mjs";
import { IdempotencyStore, RecurringStore } from "./recurring-store-Dv544Ra-.mjs";
import { Micros } from "./time-Ca2RJFko.mjs";
interface LazyEm<Em> {
    readonly em: Em;
    readonly isMade: boolean;
}
interface ExecutorEnvironment<Em> {
    check(): Promise<{
        readonly connections: number | null;
    }>;
    readonly isClosed?: boolean;
    beforeClose?(listener: () => Promise<void>): () => void;
    refuseTransaction(em: Em, operation: string, advice: string): void;
    hasUnflushed?(em: Em): boolean;
    hasOpenTransaction?(em: Em): boolean;
    run<T>(work: (em: Em) => Promise<T>): Promise<T>;
    runLazily?<T>(work: (lazy: LazyEm<Em>) => Promise<T>): Promise<T>;
    transactional<T>(em: Em, work: (em: Em) => Promise<T>, settle: (store: Pick<JobStore, "settle">, result: T) => Promise<void>, cut: AbortSignal): Promise<T>;
}
declare class SettableClock implements Clock {
    #private;
    constructor(clock: Clock);
    get isStopped(): boolean;
    now(): Micros;
    set(now: Micros): void;
    restore(): void;
}
declare const testBench: unique symbol;
interface TestBench<Em> {
    readonly clock: SettableClock;
    readonly logger: Logger;
    hear(listener: (hint: StoreHint) => void): () => unknown;
    place(em: Em | undefined): Promise<TestPlace>;
    staged(em: Em, definition: {
        readonly name: string;
        readonly version: string;
    } | null): Promise<StagedText[]>;
}
interface TestPlace {
    store(): JobStore;
    readonly recurring: RecurringStore;
    readonly idempotency: IdempotencyStore;
    readonly environment: ExecutorEnvironment<unknown>;
}
interface StagedText {
    readonly job: JobSnapshot;
    readonly payload: string;
}
export { ExecutorEnvironment, SettableClock, TestBench, testBench };
