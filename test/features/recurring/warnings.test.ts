import { expect, test } from '@jest/globals';
import { defineJob } from '../../../src/index.ts';
import { forEachStore } from './every-store.ts';

const job = defineJob<null>()({ name: 'digest' }).create(null);

forEachStore(app => {
  test('replaceAll() logs the schedules that it removes', async () => {
    const daily = { cron: '@daily', job };
    await app.jobs.recurring.replaceAll({ a: daily, b: daily });

    await app.jobs.recurring.replaceAll({ a: daily });

    expect(app.log.of('schedules_removed')).toMatchObject([{ scope: '', count: 1, ids: ['b'] }]);
  });
});
