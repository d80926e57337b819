import { AnyDefinition, ConsumeMessage, ConsumeMessageOptions, HandleJob, HandleJobOptions, HealthOptions, RegisteredHandler, Transport } from "./types-B9XDKulX.cjs";
import { ExecutorOptions, Jobs, JobsOptions } from "./index-BtCAbS1i.mjs";
import { RunningConsumer } from "./consumer-CvK8AeIO.mjs";
import { EntityManager } from "@mikro-orm/core";
import { ModulesContainer } from "@nestjs/core";
import { DynamicModule, FactoryProvider, ModuleMetadata } from "@nestjs/common";
type ModuleExecutorOptions = Omit<ExecutorOptions, "handlers">;
interface ModuleBroker extends Transport {
    consume?(jobs: never, options: never, handle: never): Promise<RunningConsumer>;
}
interface JobsModuleOptions extends Omit<JobsOptions<EntityManager>, "orm" | "context"> {
    readonly executor?: boolean | ModuleExecutorOptions | readonly ModuleExecutorOptions[];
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
