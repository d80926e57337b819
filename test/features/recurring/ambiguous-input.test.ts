import { expect, test } from '@jest/globals';
import { declaredSchedule, withSchedule } from '../../../src/core/recurring/recurring-options.ts';
import { defineJob } from '../../../src/index.ts';
import { useSeveral } from '../../faults/processes/support/several.ts';
import { forEachDriver } from '../../support/orm.ts';
import { forEachStore } from './every-store.ts';

const sync = defineJob<null>()({ name: 'sync' });
const job = sync.create(null);

const refusalOf = (option: string, text: string) => ({
  code: 'INVALID_OPTION',
  option,
  message: expect.stringContaining(text),
});

forEachStore(app => {
  const handlerWith = (options: object) => {
    return withSchedule(
      app.jobs.handler(sync, () => {}),
      declaredSchedule(sync, null, options, app.clock.now()),
    );
  };
  const nextTimes = async () => {
    return (await app.jobs.recurring.list()).map(({ nextFireAt }) => nextFireAt!.toISOString().slice(11, 16));
  };

  test('an ambiguous schedule is refused, and nothing is stored', async () => {
    const { recurring } = app.jobs;
    const zone = { cron: '0 9 * * *', timeZone: 'BST', job };

    await expect(recurring.replaceAll({ clear: { cron: '0 9 ? * *', job }, zone })).rejects.toMatchObject(
      refusalOf('timeZone', 'read as Asia/Dhaka'),
    );
    await expect(recurring.upsert('fields', { cron: '0 9 * * ? *', job })).rejects.toMatchObject(
      refusalOf('cron', 'EventBridge'),
    );
    await expect(app.start(handlerWith({ cron: '0 9 * * ? *' }))).rejects.toMatchObject(
      refusalOf('cron', 'declared:sync'),
    );
    expect(await recurring.list()).toEqual([]);
  });

  test('each meaning of an ambiguous schedule can be written unambiguously', async () => {
    await app.jobs.recurring.replaceAll({
      hourly: { cron: '0 9 * * * *', job },
      dhaka: { cron: '0 9 * * *', timeZone: 'Asia/Dhaka', job },
      offset: { cron: '0 9 * * *', timeZone: '-05:00', job },
    });

    expect(await nextTimes()).toEqual(['00:09', '03:00', '14:00']);
  });

  test('an executor serves a queue with an ambiguous name only if a job or a definition has it', async () => {
    const run = (queues: string[], definition: typeof sync = sync) => {
      return app.jobs.executor({ handlers: [app.jobs.handler(definition, () => {})], queues }).runUntilIdle();
    };
    await expect(run('default, reports'.split(','))).rejects.toMatchObject(refusalOf('queues', 'Trim the name'));

    await run(['a,b'], defineJob<null>()({ name: 'sync', queue: 'a,b' }));
    await app.jobs.submit(sync.create(null, { id: 'padded', queue: ' reports' }));
    await run([' reports']);
    await run([' reports']);

    expect(await app.jobs.get('padded')).toMatchObject({ state: 'succeeded' });
  });

  test('an ambiguous name of a queue without jobs is refused, and nothing is stored', async () => {
    const { queues } = app.jobs;
    for (const name of [' reports', 'reports\r', 'mail,reports', '"mail"', '*']) {
      for (const change of [() => queues.pause(name), () => queues.resume(name), () => queues.limit(name, 1)]) {
        await expect(change()).rejects.toMatchObject(refusalOf('name', 'matched exactly'));
      }
    }
    await queues.pause('slow reports');

    expect(await queues.list()).toMatchObject([{ name: 'slow reports' }]);
  });

  test('an ambiguous name of a queue that only a schedule has is accepted', async () => {
    await app.jobs.recurring.upsert('monthly', { cron: '@monthly', job: sync.create(null, { queue: 'Smith, Inc' }) });

    await app.jobs.queues.pause('Smith, Inc');

    expect(await app.jobs.queues.list()).toMatchObject([{ name: 'Smith, Inc', isPaused: true }]);
  });

  test('a queue with an ambiguous name can be paused while it has jobs, and resumed after they have gone', async () => {
    const { queues } = app.jobs;
    await app.jobs.submit(sync.create(null, { id: 'only', queue: 'a,b' }));
    await queues.pause('a,b');
    await app.jobs.cancel('only');
    await app.jobs.scope('').purge({}, { limit: 'all' });

    await queues.resume('a,b');

    await expect(queues.pause('a,b')).rejects.toMatchObject(refusalOf('name', 'Name each queue separately'));
  });
});

forEachDriver(driver => {
  const { hosts, clock } = useSeveral(driver, 1);
  const ambiguous = { cron: '0 9 * * ? *', timeZone: 'BST' };
  const makeAmbiguous = () => {
    return hosts[0]!.orm.em.fork().execute("update durable_recurring_job set cron = '0 9 * * ? *', time_zone = 'BST'");
  };

  test('a stored ambiguous schedule can be edited in other fields, paused, resumed, run and removed', async () => {
    const { recurring } = hosts[0]!.jobs;
    await recurring.upsert('old', { cron: '@daily', job });
    await makeAmbiguous();

    await recurring.replaceAll({ old: { ...ambiguous, overlap: 'skip', job } });
    await expect(recurring.upsert('old', { ...ambiguous, timeZone: 'EST', job })).rejects.toThrow('is ambiguous');
    await recurring.upsert('old', { ...ambiguous, cron: '0 9 * * *', job });

    expect([await recurring.pause('old'), await recurring.resume('old')]).toEqual([true, true]);
    expect(await recurring.runNow('old')).toMatchObject({ state: 'queued' });
    expect(await recurring.remove('old')).toBe(true);
  });

  test('a stored ambiguous schedule that a handler declares still fires', async () => {
    const { jobs } = hosts[0]!;
    let runs = 0;
    const runWith = (options: object) => {
      const handler = withSchedule(
        jobs.handler(sync, () => void runs++),
        declaredSchedule(sync, null, options, clock.now()),
      );
      return jobs.executor({ handlers: [handler] }).runUntilIdle();
    };
    await runWith({ cron: '0 9 * * * *' });
    await makeAmbiguous();
    clock.advance(3_600_000);

    await runWith(ambiguous);

    expect(runs).toBe(1);
  });
});
