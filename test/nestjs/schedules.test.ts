import { afterEach, expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineJob, Jobs, type JobOf } from '../../src/index.ts';
import { HandleJob, handlersOf } from '../../src/nestjs/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { ManualClock } from '../support/builders.ts';
import { until } from '../support/until.ts';
import { decorate, openShop } from './shop.ts';

const shop = openShop();
const schema = z.object({ region: z.string() });
const closeBooks = defineJob({ name: 'books.close', schema });
const sync = defineJob<object>()({ name: 'sync' });

afterEach(async () => {
  await shop.close();
  await shop.orm.em.fork().execute('delete from durable_recurring_job');
});

/** A provider with the decorator, which records the payloads of its jobs. */
function providerWith(decorator: unknown, payloads: unknown[] = []) {
  class Provider {
    run(job: JobOf<typeof closeBooks>): void {
      payloads.push(job.payload);
    }
  }
  decorate(Provider, 'run', decorator);

  return Provider;
}

test('a decorator schedule follows a deployment and its rollback', async () => {
  const clock = new ManualClock();
  const payloads: unknown[] = [];
  const deploy = (region: string, cron: string) => {
    const decorator = HandleJob(closeBooks, { cron, timeZone: 'Europe/Berlin', overlap: 'queue', payload: { region } });
    clock.advance(1);
    return shop.start([providerWith(decorator, payloads)], {
      clock,
      executor: { lease: false, maintenanceInterval: 50 },
    });
  };
  const { recurring } = (await deploy('EU', '0 3 * * *')).get(Jobs);
  const fireWhenStored = async (cron: string) => {
    await until(async () => (await recurring.get('declared:books.close'))?.cron === cron);
    const count = payloads.length;
    clock.set((await recurring.get('declared:books.close'))!.nextFireAt!.getTime() * 1000);
    await until(() => payloads.length > count);
  };
  await fireWhenStored('0 3 * * *');

  const deployed = await deploy('US', '0 4 * * *');
  await fireWhenStored('0 4 * * *');
  await deployed.close();
  await fireWhenStored('0 3 * * *');

  expect(payloads).toEqual([{ region: 'EU' }, { region: 'US' }, { region: 'EU' }]);
  expect(clock.now()).toBe(Date.parse('2030-01-02T02:00Z') * 1000);
});

test('a test fires a decorator schedule with the clock of the test kit', async () => {
  const payloads: unknown[] = [];
  const module = await shop.compile({ providers: [providerWith(HandleJob(sync, { every: '90m' }), payloads)] });
  const kit = testJobs(module.get(Jobs));
  const handlers = handlersOf(module);

  expect(await kit.drain({ handlers })).toEqual({ succeeded: 0, failed: 0 });
  kit.clock.advance('90m');

  expect(await kit.drain({ handlers })).toEqual({ succeeded: 1, failed: 0 });
  expect(payloads).toEqual([{}]);
});

test('two schedules for one name abort the startup, but an old version without a schedule does not', async () => {
  const older = defineJob<object>()({ name: 'sync', version: '0' });
  const current = providerWith(HandleJob(sync, { every: '1h' }));

  await shop.start([current, providerWith(HandleJob(older))], { executor: false });
  await expect(
    shop.start([current, providerWith(HandleJob(older, { every: '2h' }))], { executor: false }),
  ).rejects.toThrow(/only one schedule per job name/);
});

test.each([
  [{ cron: '0 25 * * *' }, 'cron'],
  [{ every: '10ms' }, 'every'],
  [{ every: '1h', timeZone: 'UTC' }, 'timeZone'],
  [{ cron: '@daily', missed: 'all' }, 'missed'],
  [{ cron: '@daily', job: {} }, 'job'],
  [{ timeZone: 'Europe/Berlin' }, 'cron'],
  [{ payload: {} }, 'cron'],
  [{ cron: undefined }, 'cron'],
  [{ every: undefined, transactional: true }, 'every'],
])('the decorator rejects %j', (options, option) => {
  expect(() => HandleJob(sync, options as never)).toThrow(expect.objectContaining({ code: 'INVALID_OPTION', option }));
});

test('the decorator accepts `cron: undefined` beside an interval', () => {
  expect(() => HandleJob(sync, { cron: undefined, every: '1h' })).not.toThrow();
});

test('the decorator rejects a payload that is missing or does not match the schema', () => {
  const invalid = expect.objectContaining({ code: 'INVALID_SUBMISSION' });

  // @ts-expect-error the definition needs a payload
  expect(() => HandleJob(closeBooks, { cron: '@daily' })).toThrow(invalid);
  // @ts-expect-error not the definition's payload
  expect(() => HandleJob(closeBooks, { cron: '@daily', payload: { region: 1 } })).toThrow(invalid);
});
