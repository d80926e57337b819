import type { EntityManager } from '@mikro-orm/core';
import type { FactoryProvider, ModuleMetadata } from '@nestjs/common';
import { checkKnown } from '../core/basics/known-options.ts';
import type { Transport } from '../core/messages/transport.ts';
import type { AnyDefinition } from '../core/job/definition.ts';
import type { ExecutorOptions } from '../jobs.ts';
import { knownJobsOptions, type JobsOptions } from '../jobs-options.ts';
import type { RunningConsumer } from '../transports/consumer.ts';
import { checkedConsumers, type ConfiguredConsumers } from './configured-consumers.ts';

type ModuleExecutorOptions = Omit<ExecutorOptions, 'handlers'>;

/** A transport that may also consume messages, as `rabbitmq()`, `nats()` and `kafka()` do. */
interface ModuleBroker extends Transport {
  consume?(jobs: never, options: never, handle: never): Promise<RunningConsumer>;
}

/** The options of `JobsModule`. They include those of `Jobs`, except `orm` and `context`. */
export interface JobsModuleOptions extends Omit<JobsOptions<EntityManager>, 'orm' | 'context'> {
  /**
   * The options of an executor (worker), or an array of options for several executors that share all handlers.
   * With `false`, this process only enqueues jobs.
   * @default true, with a `drainTimeout` of 20 seconds
   */
  readonly executor?: boolean | ModuleExecutorOptions | readonly ModuleExecutorOptions[];
  /**
   * Whether executors, the outbox relay and message consumers start with the application. They also start in
   * `createApplicationContext()`, so set `false` in one-off commands, seeders and the REPL.
   * @default true; false in tests, where `NODE_ENV` is `test` or Node's test runner is in use
   */
  readonly start?: boolean;
  /** Definitions that must have a handler in this application. Startup fails if one has none. @default none */
  readonly definitions?: readonly AnyDefinition[];
  /**
   * The broker that outbox messages are published to and incoming messages are consumed from, such as
   * `rabbitmq({ … })`. Used only in processes that run an executor.
   * @default none
   */
  readonly broker?: ModuleBroker;
  /**
   * Options for `@ConsumeMessage` methods by consumer name, as in `{ billing: { group, topics } }`. They override the
   * decorator's, and `false` switches that consumer off. The name is the decorator's `consumer`, or else its `queue`,
   * `durable` or `group`, and stays the name in the inbox unless the entry sets `consumer`. Startup fails if no method
   * has the name.
   * @default none
   */
  readonly consumers?: ConfiguredConsumers;
  /** The `contextName` of the ORM. Import the module once per ORM. @default the default ORM */
  readonly contextName?: string;
}

/** The options of `JobsModule.forRootAsync()`. */
export interface JobsModuleAsyncOptions {
  /** Modules that export the providers in `inject`. */
  readonly imports?: ModuleMetadata['imports'];
  /** The providers to pass to `useFactory`. */
  readonly inject?: FactoryProvider['inject'];
  readonly useFactory: (
    ...injected: never[]
  ) => Omit<JobsModuleOptions, 'contextName'> | Promise<Omit<JobsModuleOptions, 'contextName'>>;
  /** The `contextName` of the ORM. @default the default ORM */
  readonly contextName?: string;
}

const known: ReadonlyArray<keyof JobsModuleOptions> = [
  'executor',
  'start',
  'definitions',
  'broker',
  'consumers',
  'contextName',
];

/** Applies defaults to the module's options, and splits off those of `Jobs`. @throws InvalidOptionError */
export function resolveModuleOptions(options: JobsModuleOptions) {
  const jobsOptions = knownJobsOptions.filter(option => option !== 'orm' && option !== 'context');
  const {
    executor = true,
    start,
    definitions = [],
    broker,
    consumers = {},
    contextName: _,
    ...others
  } = checkKnown(options, [...known, ...jobsOptions]);
  const isDisabledInTest = start === undefined && isTest();

  return {
    executors: executorsOf(executor),
    start: start === undefined ? !isDisabledInTest : start,
    isDisabledInTest,
    definitions,
    broker,
    consumers: checkedConsumers(consumers),
    jobsOptions: others,
  };
}

function executorsOf(executor: NonNullable<JobsModuleOptions['executor']>): ModuleExecutorOptions[] {
  if (typeof executor === 'boolean') {
    return executor ? [withDefaultDrainTimeout({})] : [];
  }

  return [executor].flat().map(withDefaultDrainTimeout);
}

/**
 * Lowers the executor's default `drainTimeout` of 30 s. Kubernetes kills a container 30 s after SIGTERM by default, and
 * stopping may take 7 s longer than `drainTimeout`: 5 s of `abortGrace`, and 2 s for the final writes.
 */
function withDefaultDrainTimeout(options: ModuleExecutorOptions): ModuleExecutorOptions {
  return { drainTimeout: '20s', ...options };
}

function isTest(): boolean {
  return process.env.NODE_ENV === 'test' || process.env.NODE_TEST_CONTEXT !== undefined;
}
