import { afterEach, beforeEach } from '@jest/globals';
import type { RegisteredHandler } from '../../../src/core/attempts/handler.ts';
import type { Jobs } from '../../../src/jobs.ts';
import { MemoryJobs } from '../../../src/memory/index.ts';
import { Log } from '../../executor/support/log.ts';
import { useSeveral } from '../../faults/processes/support/several.ts';
import { ManualClock } from '../../support/builders.ts';
import { describeInMemory } from '../../support/describe-with.ts';
import { forEachDriver } from '../../support/orm.ts';

/** An empty application for each test. Its clock stands at midnight UTC, on 1 January 2030. */
export interface Application {
  jobs: Jobs;
  log: Log;
  clock: ManualClock;
  /** Starts an executor a millisecond after the previous one. It stops with the test. */
  start(...handlers: ReadonlyArray<RegisteredHandler<never>>): Promise<{ stop(): Promise<void> }>;
}

/** Defines the tests for the memory store and for each database. */
export function forEachStore(define: (app: Application) => void): void {
  describeInMemory(() => {
    define(useApplication(() => {
      const [clock, log] = [new ManualClock(), new Log()];
      return { clock, log, jobs: new MemoryJobs({ clock, logger: log }) as unknown as Jobs };
    }));
  });

  forEachDriver(driver => {
    const { hosts, clock } = useSeveral(driver, 1);
    define(useApplication(() => ({ clock, log: hosts[0]!.log, jobs: hosts[0]!.jobs })));
  });
}

function useApplication(open: () => Omit<Application, 'start'>): Application {
  const executors: Array<{ stop(): Promise<void> }> = [];
  const app = {} as Application;

  app.start = async (...handlers) => {
    app.clock.advance(1);
    // Without a lease, because tests advance the clock by days.
    const executor = app.jobs.executor({
      handlers: handlers as never,
      lease: false,
      concurrency: 1,
      maintenanceInterval: 50,
    });
    executors.push(executor);
    await executor.start();

    return executor;
  };
  beforeEach(() => void Object.assign(app, open()));
  afterEach(async () => void (await Promise.all(executors.splice(0).map(executor => executor.stop()))));

  return app;
}
