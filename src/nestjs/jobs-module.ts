import { MikroORM } from '@mikro-orm/core';
import * as common from '@nestjs/common';
import {
  Module,
  type DynamicModule,
  type OnApplicationBootstrap,
  type OnModuleDestroy,
  type OnModuleInit,
} from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import { InvalidOptionError, UnsupportedVersionError } from '../core/basics/errors.ts';
import { Jobs } from '../jobs.ts';
import { getJobsToken } from './decorators.ts';
import { JobsHealth } from './jobs-health.ts';
import { JobsRunner, runnerToken } from './jobs-runner.ts';
import type { JobsModuleAsyncOptions, JobsModuleOptions } from './module-options.ts';
import { startAfterListen, wrapApplications, type Services } from './start-after-listen.ts';

/**
 * A global module that provides `Jobs` and runs the `@HandleJob` methods, from application bootstrap until shutdown
 * (including SIGTERM). It uses the ORM of `MikroOrmModule`, whose `entities` must include `...jobEntities`.
 */
export class JobsModule {
  static forRoot(options: JobsModuleOptions = {}): DynamicModule {
    return moduleFor({ useFactory: () => options, contextName: options.contextName });
  }

  static forRootAsync(options: JobsModuleAsyncOptions): DynamicModule {
    return moduleFor(options);
  }
}

/**
 * Nest calls startup hooks in order of each module's `distance` (its import depth from the root module), largest first.
 * It reverses that order at shutdown. From 12.8 on, `hooksPriority` takes precedence, and moves a module from which a
 * global one injects to the other end. So there is one module at each end of the order. Whichever starts last starts
 * the runners, and whichever is destroyed first stops them.
 */
class JobsStartModule {}

class JobsStopModule {}

/** How long a process whose `listen()` has failed gets to exit before it runs jobs anyway. */
const resumeAfterMs = 5000;

/**
 * Starts the runners (the background services of each ORM's `Jobs`) after the rest of the application has started, and
 * stops them before anything else stops.
 */
class Lifecycle implements OnModuleInit, OnApplicationBootstrap, OnModuleDestroy, Services {
  readonly self: Services = this;
  readonly #runners: JobsRunner[] = [];
  readonly #bootstrapped = new Set<object>();
  #started: Promise<void> | null = null;
  #isClosed = false;
  /** Set by the first failed `listen()`. */
  #resumption: NodeJS.Timeout | undefined;

  /** @throws InvalidOptionError for a second runner on the same ORM, which would run everything twice */
  add(runner: JobsRunner): JobsRunner {
    const sameOrm = [...this.#runners, runner].filter(({ contextName }) => contextName === runner.contextName);
    if (sameOrm.length > 1) {
      const rule = 'be imported only once per ORM (the module is global)';
      throw new InvalidOptionError('JobsModule.forRoot()', rule, sameOrm.length);
    }

    this.#runners.push(runner);
    return runner;
  }

  /** Runs before anything starts, so that configuration errors surface first. */
  onModuleInit(): void {
    // Nest repeats the hooks for an application that is created from an initialized testing module.
    if (this.#started === null) {
      this.#runners.forEach(runner => runner.prepare());
    }
  }

  /** A closed testing module can be initialized again. */
  reopen(): void {
    this.#isClosed = false;
  }

  async onApplicationBootstrap(): Promise<void> {
    await this.onBootstrapOf(JobsStartModule);
  }

  async onBootstrapOf(module: object): Promise<void> {
    if (this.#bootstrapped.add(module).size < 2) return;

    this.#bootstrapped.clear();
    await startAfterListen(this);
  }

  async onModuleDestroy(): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#resumption);
    this.#started = null;
    await this.#stop();
  }

  async start(): Promise<void> {
    if (!this.#isClosed) {
      await (this.#started ??= this.#start());
    }
  }

  /** A process that outlives the failure has caught it, and works on without a port, also while it tries again. */
  async suspend(): Promise<void> {
    if (this.#resumption !== undefined) return;

    this.#started = null;
    const running = this.#runners.filter(runner => runner.isEnabled);
    await Promise.all(running.map(runner => runner.suspend(resumeAfterMs)));
    if (running.length > 0 && !this.#isClosed) {
      const resume = () => void this.start().catch((error: unknown) => running[0]!.logFailedStart(error));
      this.#resumption = setTimeout(resume, resumeAfterMs);
    }
  }

  async #start(): Promise<void> {
    try {
      await Promise.all(this.#runners.map(runner => runner.start()));
    } catch (error) {
      // Nest doesn't call shutdown hooks if the application fails to start.
      await this.#stop();
      throw error;
    }
  }

  async #stop(): Promise<void> {
    await Promise.all(this.#runners.map(runner => runner.stop()));
  }
}

const healthProvider = { provide: JobsHealth, useFactory: (jobs: Jobs) => new JobsHealth(jobs), inject: [Jobs] };

Module({})(JobsModule);

function moduleFor({ imports = [], inject = [], useFactory, contextName }: JobsModuleAsyncOptions): DynamicModule {
  assertNestSupported();
  const optionsToken = `${runnerToken(contextName)}Options`;
  const ormToken = contextName === undefined ? MikroORM : `${contextName}_MikroORM`; // same as `getMikroORMToken()`
  const createRunner = (orm: MikroORM, options: JobsModuleOptions, modules: ModulesContainer, lifecycle: Lifecycle) => {
    return lifecycle.add(new JobsRunner(orm, options, contextName, modules));
  };

  return {
    module: JobsModule,
    global: true,
    imports: [...imports, JobsStartModule, JobsStopModule],
    providers: [
      { provide: optionsToken, useFactory: useFactory as (...injected: unknown[]) => unknown, inject },
      {
        provide: runnerToken(contextName),
        useFactory: createRunner,
        inject: [ormToken, optionsToken, ModulesContainer, Lifecycle],
      },
      {
        provide: getJobsToken(contextName),
        useFactory: ({ jobs }: JobsRunner) => jobs,
        inject: [runnerToken(contextName)],
      },
      ...(contextName === undefined ? [healthProvider] : []),
    ],
    exports: [getJobsToken(contextName), ...(contextName === undefined ? [JobsHealth] : [])],
  };
}

/** Nest exports no version, and a bundle has no `package.json`. `IntrinsicException` was added in 11.0. */
function assertNestSupported(): void {
  if (!('IntrinsicException' in common)) {
    throw new UnsupportedVersionError('NestJS', '10 or earlier', '11 or 12', 'Upgrade the @nestjs packages.');
  }
}

Module({
  providers: [
    {
      provide: Lifecycle,
      useFactory: (modules: ModulesContainer) => {
        setOrder(modules, JobsStartModule, { distance: -1 });
        wrapApplications(Lifecycle);
        return new Lifecycle();
      },
      inject: [ModulesContainer],
    },
  ],
  exports: [Lifecycle],
})(JobsStartModule);

Module({
  imports: [JobsStartModule],
  providers: [
    {
      provide: 'JobsStopFirst',
      useFactory: (modules: ModulesContainer, lifecycle: Lifecycle): OnApplicationBootstrap & OnModuleDestroy => {
        // Nest 12.8 sorts by `hooksPriority` first. It raises that of `JobsStartModule`, from which a global module
        // injects, so the two modules change ends. The lowest priority starts last, and is destroyed first.
        setOrder(modules, JobsStopModule, { distance: Infinity, hooksPriority: -1 });
        return {
          onApplicationBootstrap: () => lifecycle.onBootstrapOf(JobsStopModule),
          onModuleDestroy: () => lifecycle.onModuleDestroy(),
        };
      },
      inject: [ModulesContainer, Lifecycle],
    },
  ],
})(JobsStopModule);

function setOrder(modules: ModulesContainer, type: object, order: { distance: number; hooksPriority?: number }): void {
  for (const module of modules.values()) {
    if (module.metatype === type) {
      Object.assign(module, order);
    }
  }
}
