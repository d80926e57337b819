import { AnyDefinition, Duration, Payload, TraceContext } from "./definition-D7VyFLOu.mjs";
import { JobKey } from "./time-Ca2RJFko.mjs";
interface Logger {
    info(fields: LogFields, message: string): void;
    warn(fields: LogFields, message: string): void;
    error(fields: LogFields, message: string): void;
}
interface LogFields {
    readonly event: string;
    readonly error?: unknown;
    readonly [field: string]: unknown;
}
interface OnceOptions {
    readonly ttl: Duration;
    readonly claimTtl?: Duration;
}
type FromJson<T> = 0 extends 1 & T ? T : T extends {
    toJSON(...args: never): infer Json;
} ? FromJson<Json> : T extends string | number | boolean | null | undefined | void ? T : T extends bigint | symbol | ((...args: never) => unknown) ? never : T extends object ? {
    [Key in keyof T]: FromJson<T[Key]>;
} : T;
interface RunningJob<P, Em> extends JobKey {
    readonly payload: P;
    readonly payloadText: string;
    readonly name: string;
    readonly version: string;
    readonly queue: string;
    readonly attempt: number;
    readonly maxAttempts: number;
    readonly scheduledFor: Date;
    readonly metadata: Readonly<Record<string, string>>;
    readonly trace: TraceContext | null;
    readonly signal: AbortSignal;
    readonly em: Em;
    progress(percent: number, message?: string): void;
    transactional<T extends string | void>(work: (em: Em) => Promise<T>): Promise<T>;
    once<T>(key: string, options: OnceOptions, work: () => Promise<T>): Promise<FromJson<T>>;
}
type HandlerResult = string | void;
type JobHandler<D extends AnyDefinition, Em> = (job: RunningJob<Payload<D>, Em>) => HandlerResult | Promise<HandlerResult>;
interface RegisteredHandler<Em> {
    readonly definition: AnyDefinition;
    run(job: RunningJob<never, Em>): HandlerResult | Promise<HandlerResult>;
}
export { FromJson, HandlerResult, JobHandler, LogFields, Logger, OnceOptions, RegisteredHandler, RunningJob };
