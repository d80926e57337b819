import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/definition.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { World } from './support/world.ts';

const [mail, report, receipt] = ['mail', 'report', 'receipt'].map(name => defineJob<object>()({ name }));

forEachDriver(driver => {
  let world: World;
  beforeEach(async () => void (world = await World.open(driver)));
  afterEach(() => world.close());

  function executorOf(definition = mail!, queues = ['default']) {
    return world.executor([world.jobs.handler(definition, () => {})], { queues, maintenanceInterval: '50ms' });
  }

  test('a missing handler and a misspelt queue cause warnings, but jobs that another executor serves do not', async () => {
    await world.jobs.submit([
      mail!.create({}, { queue: 'defualt' }),
      receipt!.create({}),
      report!.create({}, { delay: '1h' }),
    ]);
    await executorOf(report).start();
    await executorOf(mail).start();

    expect(await world.log.until('jobs_unserved')).toEqual({
      level: 'warn',
      event: 'jobs_unserved',
      jobs: [
        { queue: 'default', name: 'receipt', version: '1', queued: 1 },
        { queue: 'defualt', name: 'mail', version: '1', queued: 1 },
      ],
    });
  });

  test('an unserved job added later also causes a warning, once per definition', async () => {
    await world.jobs.submit(receipt!.create({}));
    await executorOf().start();
    await world.log.until('jobs_unserved');

    await world.jobs.submit([receipt!.create({}), report!.create({})]);
    await until(() => world.log.of('jobs_unserved').length === 2);

    expect(world.log.of('jobs_unserved')).toMatchObject([
      { jobs: [{ name: 'receipt' }] },
      { jobs: [{ name: 'report' }] },
    ]);
  });
});
