import { EntityManager } from "@mikro-orm/core";
import { AcceptedHandler, AnyDefinition, BatchedJob, BatchingOptions, HealthOptions, Message, MessageDefinition, Payload, PayloadInput, RecurringIntervalOptions, RecurringOptions, RegisteredHandler, ReturnedByBatch, Transport, TypedMessage, Unit, scheduleOptions } from "./types-e93dab67.cjs";
import { ExecutorOptions, Jobs, JobsOptions } from "./index-f193bd8b.cjs";
import "@nestjs/core";
import { DynamicModule, FactoryProvider, ModuleMetadata } from "@nestjs/common";
import { RunningConsumer } from "./consumer-e32cb1a5.cjs";
interface HandleJobOptions {
    readonly transactional?: boolean;
    readonly contextName?: string;
}
type ScheduleOptions<Input> = (Omit<RecurringOptions, "job"> | Omit<RecurringIntervalOptions, "job">) & (Record<never, never> extends Input ? {
    readonly payload?: Input;
} : {
    readonly payload: Input;
});
type NoSchedule = Partial<Record<(typeof scheduleOptions)[number] | "payload", undefined>>;
type JobOptions<D extends AnyDefinition> = HandleJobOptions & (ScheduleOptions<PayloadInput<D>> | NoSchedule);
interface WithBatch<Member> {
    readonly batch: BatchingOptions<Member>;
}
interface NoBatch {
    readonly batch?: undefined;
}
type DecoratorOf<Method> = <M extends Method>(target: object, name: string | symbol, _descriptor: TypedPropertyDescriptor<M>) => void;
type TakesEntityManager = {
    method(em: EntityManager, jobs: never): unknown;
}["method"];
type BatchMethod<D extends AnyDefinition> = TakesEntityManager & ((em: never, jobs: ReadonlyArray<BatchedJob<Payload<D>>>) => ReturnedByBatch<D>);
export declare function HandleJob<D extends AnyDefinition>(definition: D, options: JobOptions<D> & WithBatch<BatchedJob<Payload<D>>>): DecoratorOf<BatchMethod<D>>;
export declare function HandleJob<D extends AnyDefinition>(definition: D, options?: JobOptions<D> & NoBatch): DecoratorOf<AcceptedHandler<D, never>>;
interface ConsumeMessageOptions {
    readonly queue?: string;
    readonly stream?: string;
    readonly durable?: string;
    readonly group?: string;
    readonly topics?: readonly string[];
    readonly consumer?: string;
    readonly concurrency?: number;
    readonly read?: (delivery: never) => Message;
    readonly key?: (delivery: never) => string | null;
    readonly keepDeadLetters?: boolean;
    readonly prefetch?: number;
    readonly filter?: (record: never) => boolean;
    readonly config?: Readonly<Record<string, any>>;
    readonly contextName?: string;
}
interface BrokerOptions extends Omit<ConsumeMessageOptions, "filter" | "config"> {
    readonly filter?: ConsumeMessageOptions["filter"] | NonNullable<unknown> | null;
    readonly config?: unknown;
}
type ConsumerDecorator<Received> = DecoratorOf<(unit: Unit<never>, received: Received) => Promise<void> | void>;
export declare function ConsumeMessage<Output>(definition: MessageDefinition<never, Output>, options: BrokerOptions & WithBatch<TypedMessage<Output>>): ConsumerDecorator<Array<TypedMessage<Output>>>;
export declare function ConsumeMessage(options: BrokerOptions & WithBatch<Message>): ConsumerDecorator<Message[]>;
export declare function ConsumeMessage<Output>(definition: MessageDefinition<never, Output>, options: BrokerOptions & NoBatch): ConsumerDecorator<TypedMessage<Output>>;
export declare function ConsumeMessage(options: BrokerOptions & NoBatch): ConsumerDecorator<Message>;
export declare function getJobsToken(contextName?: string): typeof Jobs | string;
export declare function InjectJobs(contextName?: string): ParameterDecorator & PropertyDecorator;
type ConsumerSettings = {
    readonly [Option in Exclude<keyof BrokerOptions, "contextName">]?: BrokerOptions[Option] | undefined;
};
type ConfiguredConsumers = Readonly<Record<string, ConsumerSettings | boolean | undefined>>;
type ModuleExecutorOptions = Omit<ExecutorOptions, "handlers">;
interface ModuleBroker extends Transport {
    consume?(jobs: never, options: never, handle: never): Promise<RunningConsumer>;
}
interface JobsModuleOptions extends Omit<JobsOptions<EntityManager>, "orm" | "context"> {
    readonly executor?: boolean | ModuleExecutorOptions | readonly ModuleExecutorOptions[];
    readonly start?: boolean;
    readonly definitions?: readonly AnyDefinition[];
    readonly broker?: ModuleBroker;
    readonly consumers?: ConfiguredConsumers;
    readonly contextName?: string;
}
interface JobsModuleAsyncOptions {
    readonly imports?: ModuleMetadata["imports"];
    readonly inject?: FactoryProvider["inject"];
    readonly useFactory: (...injected: never[]) => Omit<JobsModuleOptions, "contextName"> | Promise<Omit<JobsModuleOptions, "contextName">>;
    readonly contextName?: string;
}
interface HasProviders {
    get(token: string, options: {
        strict: false;
    }): unknown;
}
export declare function handlersOf(module: HasProviders, contextName?: string): ReadonlyArray<RegisteredHandler<EntityManager>>;
interface JobsHealthResult {
    readonly status: "up" | "down";
    readonly problem?: string;
}
export declare class JobsHealth {
    #private;
    constructor(jobs: Pick<Jobs, "health">);
    check<Key extends string>(key: Key, options?: HealthOptions): Promise<Record<Key, JobsHealthResult>>;
}
export declare class JobsModule {
    static forRoot(options?: JobsModuleOptions): DynamicModule;
    static forRootAsync(options: JobsModuleAsyncOptions): DynamicModule;
}
export type { ConsumeMessageOptions, HandleJobOptions, JobsHealthResult, JobsModuleAsyncOptions, JobsModuleOptions };
