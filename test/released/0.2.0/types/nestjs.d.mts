import { Message, Transport } from "./transport-CefghRob.mjs";
import { Unit } from "./unit-of-work-DuNJ0Wxp.mjs";
import { HandlerResult, RegisteredHandler } from "./handler-Ha_QvaIY.mjs";
import { AnyDefinition } from "./definition-D7VyFLOu.mjs";
import { ExecutorOptions, JobOf, Jobs, JobsOptions } from "./index-fNk78C_z.mjs";
import { RunningConsumer } from "./consumer-BNdBOI3S.mjs";
import { HealthOptions } from "./audit-note-DLeMzN_D.mjs";
import { EntityManager } from "@mikro-orm/core";
import { ModulesContainer } from "@nestjs/core";
import { DynamicModule, FactoryProvider, ModuleMetadata } from "@nestjs/common";
interface ConsumeMessageOptions {
    readonly queue?: string;
    readonly stream?: string;
    readonly durable?: string;
    readonly consumer?: string;
    readonly concurrency?: number;
    readonly read?: (delivery: never) => Message;
    readonly contextName?: string;
}
type ConsumerMethod = (unit: Unit<never>, message: Message) => Promise<void> | void;
declare function ConsumeMessage({ contextName, ...options }: ConsumeMessageOptions): <M extends ConsumerMethod>(target: object, name: string | symbol, _descriptor: TypedPropertyDescriptor<M>) => void;
interface HandleJobOptions {
    readonly transactional?: boolean;
    readonly contextName?: string;
}
type HandlerMethod<D extends AnyDefinition> = (job: JobOf<D, never>) => HandlerResult | Promise<HandlerResult>;
declare function HandleJob<D extends AnyDefinition>(definition: D, options?: HandleJobOptions): <M extends HandlerMethod<D>>(target: object, name: string | symbol, _descriptor: TypedPropertyDescriptor<M>) => void;
type OwnExecutorOptions = Omit<ExecutorOptions, "handlers">;
interface ModuleBroker extends Transport {
    consume?(jobs: never, options: never, handle: never): Promise<RunningConsumer>;
}
interface JobsModuleOptions extends Omit<JobsOptions<EntityManager>, "orm" | "context"> {
    readonly executor?: boolean | OwnExecutorOptions | readonly OwnExecutorOptions[];
    readonly start?: boolean;
    readonly definitions?: readonly AnyDefinition[];
    readonly broker?: ModuleBroker;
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
declare function handlersOf(module: HasProviders, contextName?: string): ReadonlyArray<RegisteredHandler<EntityManager>>;
declare function getJobsToken(contextName?: string): typeof Jobs | string;
declare function InjectJobs(contextName?: string): ParameterDecorator & PropertyDecorator;
interface JobsHealthResult {
    readonly status: "up" | "down";
    readonly problem?: string;
}
declare class JobsHealth {
    #private;
    constructor(jobs: Pick<Jobs, "health">);
    check<Key extends string>(key: Key, options?: HealthOptions): Promise<Record<Key, JobsHealthResult>>;
}
declare class JobsModule {
    static forRoot(options?: JobsModuleOptions): DynamicModule;
    static forRootAsync(options: JobsModuleAsyncOptions): DynamicModule;
}
export { ConsumeMessage, type ConsumeMessageOptions, HandleJob, type HandleJobOptions, InjectJobs, JobsHealth, type JobsHealthResult, JobsModule, type JobsModuleAsyncOptions, type JobsModuleOptions, getJobsToken, handlersOf };
