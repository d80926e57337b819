import { afterEach, describe, expect, test } from '@jest/globals';
import { systemClock, type Clock } from '../../../src/core/basics/clock.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { EventStream } from '../../../src/core/events/event-stream.ts';
import { jobEntities } from '../../../src/entities/index.ts';
import { fireDue } from '../../../src/executor/maintenance/scheduler.ts';
import { ScheduleRepair } from '../../../src/executor/maintenance/declared-schedules.ts';
import { dbNameOf, forEachDriver, openOrm } from '../../support/orm.ts';
import { hostOn, useSeveral, type Host } from './support/several.ts';
import { eventually } from './support/wait.ts';

const work = defineJob<object>()({ name: 'work' });
const hour = 3_600_000;
// A clock is contradicted only by an executor that registers again within one lease, which a busy machine may delay.
const quick = { lease: 5000, renewEvery: 100, progressInterval: 100, clockSkew: 100, maintenanceInterval: 100 };

forEachDriver(driver => {
  const { hosts } = useSeveral(driver, 1, { clock: systemClock });
  const endings: Array<() => Promise<void>> = [];
  afterEach(async () => {
    for (const end of endings.splice(0).reverse()) await end();
  });

  describe('a process whose clock is 31 days ahead', () => {
    test('deletes no finished jobs while others contradict it', async () => {
      const right = hosts[0]!;
      const stopRight = await start(right);
      await right.jobs.submit(work.create({}, { id: 'done' }));
      await eventually(async () => (await right.jobs.scope('').get('done'))?.state === 'succeeded');

      const wrong = await aheadBy(31 * 24 * hour);
      await start(wrong);
      await eventually(() => wrong.log.of('clock_contradicted').length > 0);

      expect(await right.jobs.scope('').get('done')).toMatchObject({ state: 'succeeded' });
      expect(wrong.log.of('pruned')).toEqual([]);

      await stopRight();
      await start(wrong);
      await eventually(async () => (await right.jobs.scope('').get('done')) === null);
    });
  });

  describe('a process whose clock is five hours ahead', () => {
    test.each(['runs beside it', 'starts after it'])(
      "doesn't silence recurring jobs: a process that %s resets their schedules",
      async when => {
        const right = hosts[0]!;
        await right.jobs.recurring.upsert('hourly', { cron: '0 * * * *', job: work.create({}) });
        const hoursToWait = async () =>
          ((await right.jobs.recurring.get('hourly'))!.nextFireAt!.getTime() - Date.now()) / hour;
        if (when === 'runs beside it') await start(right);

        const stopWrong = await start(await aheadBy(5 * hour));
        await eventually(async () => (await hoursToWait()) > 4);
        await stopWrong();
        if (when === 'starts after it') await start(right);

        await eventually(async () => (await hoursToWait()) <= 1);
        expect(await right.log.until('recurring_put_back')).toMatchObject({ cron: '0 * * * *', jobs: 1 });
      },
    );
  });

  async function start({ jobs }: Host): Promise<() => Promise<void>> {
    const executor = jobs.executor({ handlers: [jobs.handler(work, () => {})], ...quick });
    await executor.start();
    endings.push(() => executor.stop());

    return () => executor.stop();
  }

  async function aheadBy(ms: number): Promise<Host> {
    const clock: Clock = { now: () => systemClock.now() + ms * 1000 };
    const orm = await openOrm(driver, jobEntities, { dbName: dbNameOf(hosts[0]!.orm) });
    endings.push(() => orm.close());

    return hostOn(driver, orm, clock);
  }
});

forEachDriver(driver => {
  const { hosts, clock } = useSeveral(driver, 1);

  test.each([['one'], [{ upTo: 3 }]] as const)(
    'no occurrence is fired twice after a schedule reset, with missed: %j',
    async missed => {
      const { jobs, recurring, orm, log } = hosts[0]!;
      const ahead = hostOn(driver, orm, { now: () => clock.now() + 5 * hour * 1000 });
      const fire = (by: Host, now: Clock) =>
        fireDue({ store: by.recurring, clock: now, events: new EventStream(by.log) });
      const began = clock.now();
      await jobs.recurring.upsert('hourly', { cron: '0 * * * *', missed, job: work.create({}) });

      await fire(ahead, { now: () => clock.now() + 5 * hour * 1000 });
      await new ScheduleRepair({
        recurring,
        clock,
        clockSkewMs: 5000,
        logger: log,
      }).run();
      for (let hours = 1; hours <= 6; hours++) {
        clock.advance(hour);
        await fire(hosts[0]!, clock);
      }

      const made = (await jobs.admin.list()).jobs.map(({ notBefore }) => (notBefore!.getTime() - began / 1000) / hour);
      expect(made.sort()).toEqual([1, 2, 3, 4, 5, 6]);
    },
  );
});
