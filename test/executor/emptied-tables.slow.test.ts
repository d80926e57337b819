import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import { forEachDriver } from '../support/orm.ts';
import { World } from './support/world.ts';

const greet = defineJob()({ name: 'greet' });

forEachDriver(driver => {
  let world: World;
  beforeEach(async () => void (world = await World.open(driver)));
  afterEach(() => world.close());

  test.each([
    ['without a lease', { lease: false }],
    ['long before it renews its lease', { lease: '2h', renewEvery: '1h', clockSkew: '1s' }],
  ] as const)(
    'an executor runs new jobs after all tables were emptied, including its registration, %s',
    async (_, options) => {
      const { jobs, orm } = world;
      const handler = jobs.handler(greet, () => {});
      await world.executor([handler], options).start();
      await jobs.scope('').wait((await jobs.submit(greet.create({}))).job.id, { timeout: '20s' });

      for (const table of ['durable_job_attempt', 'durable_job', 'durable_executor']) {
        await orm.em.fork().execute(`delete from ${table}`);
      }
      const { job } = await jobs.submit(greet.create({}));

      expect(await jobs.scope('').wait(job.id, { timeout: '20s' })).toMatchObject({ state: 'succeeded' });
      expect(await jobs.admin.executors()).toHaveLength(1);
    },
  );
});
