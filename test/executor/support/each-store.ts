import { afterEach, beforeEach, jest } from '@jest/globals';
import type { ExecutorOptions } from '../../../src/core/attempts/executor-options.ts';
import type { Executor } from '../../../src/executor/executor.ts';
import type { Jobs } from '../../../src/jobs.ts';
import { MemoryJobs } from '../../../src/memory/memory-jobs.ts';
import { describeInMemory } from '../../support/describe-with.ts';
import { forEachDriver } from '../../support/orm.ts';
import { Log } from './log.ts';
import { ManualClock } from './manual-clock.ts';
import { World } from './world.ts';

type Handlers = Parameters<Jobs['executor']>[0]['handlers'];

/** An application on one of the built-in stores, new for each test. */
export interface App {
  jobs: Jobs;
  /** Whether the store's notifications say which queues have new jobs. */
  notifiesLanes: boolean;
  log: Log;
  clock: ManualClock;
  /** It doesn't poll by the interval, so that a missing wake-up makes a test hang, and it stops with the test. */
  executor(handlers: Handlers, options?: ExecutorOptions): Executor;
}

/** Declares the same tests for the memory store and for each database. */
export function forEachStore(declare: (app: App) => void): void {
  describeInMemory(() => {
    declareWith(declare, async clock => {
      const log = new Log();
      return { jobs: new MemoryJobs({ clock, logger: log }) as unknown as Jobs, log, close: async () => {} };
    });
  });
  forEachDriver(driver => declareWith(declare, clock => World.open(driver, { clock }) as Promise<Opened>));
}

type Opened = Pick<App, 'jobs' | 'log'> & { close(): Promise<void> };

function declareWith(declare: (app: App) => void, open: (clock: ManualClock) => Promise<Opened>): void {
  const executors: Executor[] = [];
  let opened: Opened;
  const app = {
    executor(handlers, options) {
      executors.push(
        app.jobs.executor({ handlers, pollInterval: '1d', drainTimeout: 0, abortGrace: '1m', ...options }),
      );
      return executors.at(-1)!;
    },
  } as App;

  beforeEach(async () => {
    app.clock = new ManualClock();
    opened = await open(app.clock);
    Object.assign(app, { jobs: opened.jobs, log: opened.log, notifiesLanes: opened instanceof World });
  });
  afterEach(async () => {
    await Promise.all(executors.splice(0).map(executor => executor.stop()));
    jest.restoreAllMocks();
    await opened.close();
  });

  declare(app);
}
