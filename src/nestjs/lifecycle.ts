import { Module, type OnApplicationBootstrap, type OnModuleDestroy, type OnModuleInit } from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import { InvalidOptionError } from '../core/basics/errors.ts';
import type { JobsRunner } from './jobs-runner.ts';

/** What runs in an application: after everything else has started, and before anything else stops. */
export class Lifecycle implements OnModuleInit, OnApplicationBootstrap, OnModuleDestroy {
  readonly #runners: JobsRunner[] = [];

  /** @throws InvalidOptionError for a second one of the same ORM, which would run everything twice */
  add(runner: JobsRunner): JobsRunner {
    const ofOrm = [...this.#runners, runner].filter(({ contextName }) => contextName === runner.contextName);
    if (ofOrm.length > 1) {
      const rule = 'be imported only once per ORM (the module is global)';
      throw new InvalidOptionError('JobsModule.forRoot()', rule, ofOrm.length);
    }

    this.#runners.push(runner);
    return runner;
  }

  /** Before anything has begun to work: mistakes show here. */
  onModuleInit(): void {
    this.#runners.forEach(runner => runner.prepare());
  }

  async onApplicationBootstrap(): Promise<void> {
    try {
      await Promise.all(this.#runners.map(runner => runner.start()));
    } catch (error) {
      // Nest calls no hooks of an application that didn't start.
      await this.onModuleDestroy();
      throw error;
    }
  }

  async onModuleDestroy(): Promise<void> {
    await Promise.all(this.#runners.map(runner => runner.stop()));
  }
}

/**
 * Nest calls the hooks of modules by their distance from the root, the most distant first. At the end, Nest 10 begins there, too, and Nest
 * 11 and 12 at the other side. So a module on each side can say that the application ends, and whichever is asked first does it.
 */
export class JobsStartModule {}
export class JobsStopModule {}

Module({
  providers: [
    {
      provide: Lifecycle,
      useFactory: (modules: ModulesContainer) => {
        place(modules, JobsStartModule, -1);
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
        place(modules, JobsStopModule, Infinity);
        return { onModuleDestroy: () => lifecycle.onModuleDestroy() };
      },
      inject: [ModulesContainer, Lifecycle],
    },
  ],
})(JobsStopModule);

function place(modules: ModulesContainer, type: object, distance: number): void {
  for (const module of modules.values()) {
    if (module.metatype === type) {
      module.distance = distance;
    }
  }
}
