import { afterEach, beforeEach } from '@jest/globals';
import { jobEntities, Jobs } from '../../../src/index.ts';
import { Log } from '../../executor/support/log.ts';
import { ManualClock } from '../../executor/support/manual-clock.ts';
import { createOrm, dropOrm, type Driver, type TestOrm } from '../../support/orm.ts';

export type Executor = ReturnType<Jobs['executor']>;

export interface RecipeApp {
  readonly orm: TestOrm;
  readonly jobs: Jobs;
  readonly log: Log;
  readonly clock: ManualClock;
}

/** A new application for each test. It has the default options and pool, but retries are due only when the test moves its clock. */
export function recipeApp(driver: Driver): RecipeApp {
  const app = {} as RecipeApp;

  beforeEach(async () => {
    const [orm, log, clock] = [await createOrm(driver, [...jobEntities]), new Log(), new ManualClock()];
    Object.assign(app, { orm, log, clock, jobs: new Jobs({ orm, clock, logger: log }) });
  });
  afterEach(() => dropOrm(app.orm));

  return app;
}

/** For recipes that create their own executor: its `stop()` aborts the handlers at once instead of after 30 s. */
export function withoutDrain(jobs: Jobs): Jobs {
  const executor: Jobs['executor'] = options => jobs.executor({ ...options, drainTimeout: 0 });

  return { handler: jobs.handler.bind(jobs), executor } as Jobs;
}
