import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { defineJob } from '../../src/index.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { forEachDriver } from '../support/orm.ts';
import type { Taps } from './support/tap.ts';
import { World } from './support/world.ts';

const noop = defineJob<object>()({ name: 'noop' });
const fast = { pollInterval: 50, progressInterval: 20, renewEvery: 20, maintenanceInterval: 50 };

forEachDriver(driver => {
  let world: World;
  beforeEach(async () => {
    world = await World.open(driver);
  });
  afterEach(() => world.close());

  test.each([false, '1h'] as const)(
    'loops that keep failing are listed as problems of the executor until they recover (lease: %s)',
    async lease => {
      let isBroken = true;
      const broken = async <T>(call: () => Promise<T>) => {
        if (isBroken) {
          throw Object.assign(new TypeError('card 4111'), { code: '42703' });
        }
        return call();
      };
      let claims = 0;
      const taps: Taps = { claim: call => (claims++ === 0 ? call() : broken(call)), settle: broken, prune: broken };
      await world.jobs.submit(noop.create({}));
      await world.executor([world.jobs.handler(noop, () => {})], { ...fast, lease }, taps).start();

      await eventually(async () => (await codes()).length === 3);
      const listed = await executor();
      expect(await codes()).toEqual(['claim_failed', 'prune_failed', 'settle_failed']);
      isBroken = false;
      await eventually(async () => (await codes()).length === 0);

      expect(listed.problems).toContainEqual({
        code: 'claim_failed',
        message: "The claim loop keeps failing (TypeError 42703). See the executor's log.",
      });
      expect(listed.definitions).toEqual([{ name: 'noop', version: '1' }]);
      expect(await executor()).not.toHaveProperty('problems');
    },
  );

  test('a problem is written again after a failed write, and under a new registration', async () => {
    let writes = 0;
    const taps: Taps = {
      prune: () => Promise.reject(new Error('refused')),
      updateExecutor: call => (writes++ === 0 ? Promise.reject(new Error('no database')) : call()),
    };
    await world.executor([world.jobs.handler(noop, () => {})], { ...fast, lease: '1h' }, taps).start();
    await eventually(async () => (await codes()).length === 1);
    const { id } = await executor();

    await world.jobs.store.retire(id);

    await eventually(async () => (await codes()).length === 1);
    expect((await executor()).id).not.toBe(id);
  });

  test('an unreadable schedule is a problem until it is corrected', async () => {
    await world.jobs.scope('').recurring.upsert('nightly', { cron: '0 0 * * *', job: noop.create({}) });
    const em = world.orm.em.fork();
    await em.execute(`update durable_recurring_job set time_zone = 'Nowhere/Land', next_fire_at = 1`);
    await world.executor([world.jobs.handler(noop, () => {})], fast).start();

    await eventually(async () => (await codes()).includes('schedule_broken'));
    await em.execute(`update durable_recurring_job set time_zone = 'UTC'`);

    await eventually(async () => (await codes()).length === 0);
  });

  async function executor() {
    return (await world.jobs.admin.executors())[0]!;
  }

  async function codes(): Promise<string[]> {
    return ((await executor())?.problems ?? []).map(({ code }) => code).sort();
  }
});
