import { Module, type OnApplicationBootstrap, type OnModuleDestroy, type OnModuleInit } from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import { InvalidOptionError } from '../core/basics/errors.ts';
import type { JobsRunner } from './jobs-runner.ts';

/**
 * Starts the runners (the background services of each ORM's `Jobs`) after the rest of the application has started, and
 * stops them before anything else stops.
 */
export class Lifecycle implements OnModuleInit, OnApplicationBootstrap, OnModuleDestroy {
  readonly #runners: JobsRunner[] = [];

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
    this.#runners.forEach(runner => runner.prepare());
  }

  async onApplicationBootstrap(): Promise<void> {
    try {
      await Promise.all(this.#runners.map(runner => runner.start()));
    } catch (error) {
      // Nest doesn't call shutdown hooks if the application fails to start.
      await this.onModuleDestroy();
      throw error;
    }
  }

  async onModuleDestroy(): Promise<void> {
    await Promise.all(this.#runners.map(runner => runner.stop()));
  }
}

/**
 * Nest calls startup hooks in order of each module's `distance` (its import depth from the root module), largest first.
 * Nest 10 uses the same order at shutdown, while Nest 11 and 12 reverse it. So there is one module at each end of the
 * order, and whichever is destroyed first stops the runners.
 */
export class JobsStartModule {}
export class JobsStopModule {}

Module({
  providers: [
    {
      provide: Lifecycle,
      useFactory: (modules: ModulesContainer) => {
        setDistance(modules, JobsStartModule, -1);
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
      useFactory: (modules: ModulesContainer, lifecycle: Lifecycle): OnModuleDestroy => {
        setDistance(modules, JobsStopModule, Infinity);
        return { onModuleDestroy: () => lifecycle.onModuleDestroy() };
      },
      inject: [ModulesContainer, Lifecycle],
    },
  ],
})(JobsStopModule);

function setDistance(modules: ModulesContainer, type: object, distance: number): void {
  for (const module of modules.values()) {
    if (module.metatype === type) {
      module.distance = distance;
    }
  }
}
