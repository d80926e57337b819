import { MikroORM } from '@mikro-orm/core';
import { Module, type DynamicModule } from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import { Jobs } from '../jobs.ts';
import { getJobsToken } from './inject-jobs.ts';
import { JobsHealth } from './jobs-health.ts';
import { JobsRunner, runnerToken } from './jobs-runner.ts';
import { Lifecycle, JobsStartModule, JobsStopModule } from './lifecycle.ts';
import type { JobsModuleAsyncOptions, JobsModuleOptions } from './module-options.ts';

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

Module({})(JobsModule);

function moduleFor({ imports = [], inject = [], useFactory, contextName }: JobsModuleAsyncOptions): DynamicModule {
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

const healthProvider = { provide: JobsHealth, useFactory: (jobs: Jobs) => new JobsHealth(jobs), inject: [Jobs] };
