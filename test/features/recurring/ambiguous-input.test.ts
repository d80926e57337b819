import { expect, test } from '@jest/globals';
import { declaredSchedule, withSchedule } from '../../../src/core/recurring/recurring-options.ts';
import { defineJob } from '../../../src/index.ts';
import { forEachStore } from './every-store.ts';

const sync = defineJob<null>()({ name: 'sync' });
const job = sync.create(null);

forEachStore(app => {
  test('an ambiguous schedule is stored as it is read, with a warning', async () => {
    await app.jobs.recurring.replaceAll({
      clear: { cron: '0 9 ? * *', job },
      zone: { cron: '0 9 * * *', timeZone: 'BST', job },
    });
    await app.jobs.recurring.upsert('fields', { cron: '0 9 * * ? *', job });

    const times = (await app.jobs.recurring.list()).map(({ nextFireAt }) => nextFireAt!.toISOString().slice(11, 16));
    expect(times).toEqual(['00:09', '03:00', '09:00']);
    expect(app.log.of('schedule_ambiguous')).toMatchObject([{ level: 'warn', id: 'zone' }, { id: 'fields' }]);
  });

  test("an executor warns of a schedule that a handler declares, and of a queue's name, which it still serves", async () => {
    const schedule = declaredSchedule(sync, null, { cron: '0 9 * * ? *' }, 0);
    const handlers = [
      withSchedule(
        app.jobs.handler(sync, () => {}),
        schedule,
      ),
    ];
    await app.jobs.submit(sync.create(null, { id: 'padded', queue: ' reports' }));

    await app.jobs.executor({ handlers, queues: 'default, reports'.split(',') }).runUntilIdle();

    expect(await app.jobs.get('padded')).toMatchObject({ state: 'succeeded' });
    expect(app.log.of('queue_ambiguous')).toMatchObject([{ queue: ' reports' }]);
    expect(app.log.of('schedule_ambiguous')).toMatchObject([{ id: 'declared:sync' }]);
  });

  test('pausing a queue warns of an ambiguous name, unless it has jobs', async () => {
    const ambiguous = [' reports', 'reports\r', 'mail,reports', '"mail"', '*'];
    await app.jobs.submit(sync.create(null, { queue: ' used' }));

    for (const queue of [...ambiguous, ' used', 'slow reports']) {
      await app.jobs.queues.pause(queue);
    }

    expect(app.log.of('queue_ambiguous').map(({ queue }) => queue)).toEqual(ambiguous);
  });
});
