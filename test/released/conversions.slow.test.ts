import { afterAll, beforeAll, beforeEach, describe, expect } from '@jest/globals';
import { defineJob, defineWorkflow, Jobs } from '../../src/index.ts';
import { Log } from '../executor/support/log.ts';
import { hasCommit } from '../faults/matrix/harness/libraries.ts';
import { hostWithList } from '../migrations/host.ts';
import type { Child } from '../support/child.ts';
import { testIf } from '../support/describe-with.ts';
import { drivers, dropOrm, type TestOrm } from '../support/orm.ts';
import type { App } from './conversions-app.ts';
import { lastRelease } from './releases.ts';
import { spawnApp } from './remote-app.ts';

const test = testIf(hasCommit(lastRelease.commit));

const undo = defineJob<{ orderId: string }>()({ name: 'undo', version: '2' });
const order = defineWorkflow<{ orderId: string }>()({
  name: 'order',
  version: '2',
  steps: ['charge'],
  signals: { go: true },
  onCancel: undo,
  from: { '1': (old: { order: string }) => ({ orderId: old.order }) },
});

describe.each(drivers)('a workflow that began under a conversion, beside the last release on %s', driver => {
  let orm: TestOrm;
  let child: Child;
  let old: App;
  let jobs: Jobs;
  let calls: string[];

  beforeAll(async () => {
    orm = await hostWithList(driver, { file: true });
    await orm.migrator.up();
    jobs = new Jobs({ orm, logger: new Log(), notifications: false });
    [old, child] = spawnApp<App>('conversions-app.ts', lastRelease.commit, driver, orm);
  });
  beforeEach(async () => {
    for (const table of ['durable_job_step', 'durable_job_attempt', 'durable_job']) {
      await orm.em.execute(`delete from ${table}`);
    }
    calls = [];
    await old.submit();
    await run();
  });
  afterAll(async () => {
    await child.kill();
    await dropOrm(orm);
  });

  function run() {
    const handlers = [
      jobs.handler(undo, ({ payload }) => void calls.push(`undo ${payload.orderId}`)),
      jobs.handler(order, async job => {
        await job.step('charge', () => void calls.push(`charge ${job.payload.orderId}`));
        await job.waitForSignal('go', { timeout: '1d' });
      }),
    ];
    return jobs.executor({ handlers }).runUntilIdle();
  }

  test('gets its signal, but never its handler', async () => {
    await old.signal();

    expect(await old.run()).toBe(0);
    await jobs.runNow('a');
    await run();

    expect([calls, (await jobs.get('a'))?.state]).toEqual([['charge a'], 'succeeded']);
  });

  test('is undone with the current payload after its cancel', async () => {
    await old.cancel();
    await run();

    expect(calls).toEqual(['charge a', 'undo a']);
  });
});
