import { expect, test } from '@jest/globals';
import { systemClock } from '../../../src/core/basics/clock.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { resolveExecutorOptions, type ExecutorOptions } from '../../../src/core/attempts/executor-options.ts';
import { jobEntities } from '../../../src/entities/index.ts';
import { Jobs } from '../../../src/jobs.ts';
import { Log } from '../../executor/support/log.ts';
import { createOrm, dropOrm, forEachDriver, isMysql } from '../../support/orm.ts';
import { eventually } from './support/wait.ts';

const step = defineJob<object>()({ name: 'step' });

const twentyQueues = Object.fromEntries(Array.from({ length: 20 }, (_, n) => [`queue-${n}`, 1]));

forEachDriver(driver => {
  // MySQL has no notifications, so two polls a second come on top.
  const perThreeSeconds = isMysql(driver) ? 7 : 1;

  test('an idle executor sends at most one statement per three seconds with the default intervals', () => {
    return expectFewStatements({ concurrency: 4 });
  });

  test('so does one with a concurrency for each of twenty queues', () => expectFewStatements({ queues: twentyQueues }));

  async function expectFewStatements(slots: ExecutorOptions): Promise<void> {
    const statements: string[] = [];
    const orm = await createOrm(driver, jobEntities, {
      debug: ['query'],
      logger: message => void statements.push(message),
      colors: false,
    });
    const jobs = new Jobs({ orm, logger: new Log(), clock: systemClock });
    const defaults = resolveExecutorOptions({}, jobs.store.capabilities);
    // All intervals a hundredth of the defaults: the rates are a hundred times as high, and their relations stay.
    const hundredth = (ms: number) => ms / 100;
    const executor = jobs.executor({
      handlers: [jobs.handler(step, () => {})],
      ...slots,
      pollInterval: hundredth(defaults.pollIntervalMs),
      renewEvery: hundredth(defaults.renewEveryMs),
      progressInterval: hundredth(defaults.progressIntervalMs),
      maintenanceInterval: hundredth(defaults.maintenanceIntervalMs),
    });
    await executor.start();
    const kinds = (pattern: RegExp) => statements.filter(text => pattern.test(text)).length;
    await eventually(() => kinds(/with recursive\s+(queues|lanes)/) >= 5);
    statements.length = 0;
    const began = performance.now();

    await eventually(() => kinds(/with recursive\s+(queues|lanes)/) >= 60);

    const simulatedSeconds = ((performance.now() - began) / 1000) * 100;
    const sent = statements.filter(text => !/begin|commit|pragma|savepoint/i.test(text.slice(0, 40)));
    await executor.stop();
    await dropOrm(orm);
    // The loops began before the window and end after it: each may be in it once more than its share, and
    // one turn of all loops is ten statements.
    expect(sent.length).toBeLessThanOrEqual((simulatedSeconds / 3) * perThreeSeconds + 10);
    expect(sent.length).toBeGreaterThan(60);
  }
});
