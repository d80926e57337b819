import { expect, test } from '@jest/globals';
import { declaredSchedule, withSchedule } from '../../../src/core/recurring/recurring-options.ts';
import { defineJob } from '../../../src/index.ts';
import { forEachStore } from './every-store.ts';

const withKeep = (name: string, keep: 'job' | 'nothing') => defineJob<null>()({ name, keep });
const job = defineJob<null>()({ name: 'digest' }).create(null);

forEachStore(app => {
  test("a schedule's ignored `keep` is logged once per job name", async () => {
    const poll = withKeep('poll', 'nothing');
    await app.jobs.recurring.upsert('poll-1', { every: '15s', job: poll.create(null) });
    await app.jobs.recurring.upsert('poll-2', { every: '15s', job: poll.create(null) });
    await app.jobs.scope('acme').recurring.replaceAll({
      sync: { every: '15s', job: withKeep('sync', 'job').create(null, { scope: 'acme' }) },
    });

    expect(app.log.of('keep_overridden')).toMatchObject([
      { name: 'poll', scope: '', id: 'poll-1' },
      { name: 'sync', scope: 'acme', id: 'sync' },
    ]);
  });

  test("a declared schedule's ignored `keep` is logged", async () => {
    const sweep = withKeep('sweep', 'nothing');
    const schedule = declaredSchedule(sweep, null, { cron: '@daily' }, app.clock.now());

    await app.start(
      withSchedule(
        app.jobs.handler(sweep, () => {}),
        schedule,
      ) as never,
    );

    expect(app.log.of('keep_overridden')).toMatchObject([{ name: 'sweep', id: 'declared:sweep' }]);
  });

  test('a schedule that keeps everything logs nothing', async () => {
    const explicit = withKeep('warm', 'nothing').create(null, { keep: 'everything' });
    await app.jobs.recurring.replaceAll({ digest: { cron: '@daily', job }, warm: { cron: '@daily', job: explicit } });

    expect(app.log.entries).toEqual([]);
  });

  test('replaceAll() logs the schedules that it removes', async () => {
    const daily = { cron: '@daily', job };
    await app.jobs.recurring.replaceAll({ a: daily, b: daily });

    await app.jobs.recurring.replaceAll({ a: daily });

    expect(app.log.of('schedules_removed')).toMatchObject([{ scope: '', count: 1, ids: ['b'] }]);
  });
});
