import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { EventStream } from '../../../src/core/events/event-stream.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import type { Firing, RecurringStore } from '../../../src/core/contracts/recurring-store.ts';
import { dateOf } from '../../../src/core/basics/clock.ts';
import { fireDue, FiringPass } from '../../../src/executor/maintenance/scheduler.ts';
import { forEachDriver } from '../../support/orm.ts';
import { useSeveral, type Host } from './support/several.ts';

const report = defineJob<object>()({ name: 'report' });
const daily = { cron: '0 9 * * *', missed: 'none', job: report.create({}) } as const;

forEachDriver(driver => {
  const { hosts, clock } = useSeveral(driver, 2);
  const first = () => hosts[0]!;
  const day = 86_400_000;
  afterEach(() => void jest.restoreAllMocks());

  describe('recurring jobs that are due together', () => {
    test('all get their jobs, however long that takes', async () => {
      await first().jobs.recurring.replaceAll(named(600, daily));
      clock.advance((day / 24) * 9);
      const { recurring } = first();
      let calls = 0;
      const slow = {
        dueRecurring: (limit: number) => recurring.dueRecurring(limit),
        fire: (firing: Firing) => recurring.fire(firing),
        fireAll: (firings: readonly Firing[]) => {
          calls++;
          clock.advance(50_000);
          return recurring.fireAll(firings);
        },
      };

      await fireAllDue(slow);

      expect((await first().jobs.admin.counts()).total).toBe(600);
      expect(calls).toBeLessThan(10);
    });

    test('are missed if no scheduler polled in time', async () => {
      await first().jobs.recurring.replaceAll(named(3, daily));
      clock.advance((day / 24) * 9 + 60_001);

      await fireAllDue(first().recurring);

      expect((await first().jobs.admin.counts()).total).toBe(0);
    });

    test('are not hidden by hundreds of unreadable schedules', async () => {
      await first().jobs.recurring.replaceAll({ ...named(250, { ...daily, cron: '0 8 * * *' }), sound: daily });
      await touch(`update durable_recurring_job set time_zone = 'Mars/Base' where id <> 'sound'`);
      clock.advance((day / 24) * 9);

      await fireAllDue(first().recurring);

      expect((await first().jobs.admin.list()).jobs.map(({ recurringId }) => recurringId)).toEqual(['sound']);
      expect(first().log.of('schedule_broken')).toHaveLength(250);
    });

    test('are all fired except the one that the database rejects', async () => {
      await first().jobs.recurring.replaceAll(named(40, daily));
      await touch(`update durable_recurring_job set max_attempts = 0 where id = 'r-17'`);
      // SQLite has rules of its own.
      if (driver !== 'sqlite') await touch('alter table durable_job add check (max_attempts > 0)');
      clock.advance((day / 24) * 9);

      const errors = await fireAllDue(first().recurring);

      expect(errors).toHaveLength(1);
      expect((await first().jobs.admin.counts()).total).toBe(39);
      expect(await first().jobs.recurring.get('r-17')).toMatchObject({ lastFireAt: null });
    });

    test('in a time zone that one process doesn’t know are fired by another', async () => {
      await first().jobs.recurring.upsert('r', { ...daily, timeZone: 'Europe/Kyiv' });
      const { nextFireAt } = (await first().jobs.recurring.get('r'))!;
      clock.set(nextFireAt!.getTime() * 1000);
      const older = { store: first().recurring, clock, events: new EventStream(first().log) };
      const pass = new FiringPass();

      unknownHere('Europe/Kyiv');
      await fireDue(older, undefined, pass);
      expect(await fireDue(older, undefined, pass)).toEqual({ nextFireAt: null, errors: [] });
      jest.restoreAllMocks();

      expect(first().log.of('schedule_broken')).toMatchObject([{ id: 'r' }]);
      expect(await first().jobs.recurring.get('r')).toMatchObject({ nextFireAt, lastFireAt: null });
      await fireAllDue(hosts[1]!.recurring, hosts[1]);
      expect(await first().jobs.recurring.get('r')).toMatchObject({
        lastFireAt: nextFireAt,
        nextFireAt: dateOf(clock.now() + day * 1000),
      });
    });
  });

  async function fireAllDue(
    store: Pick<RecurringStore, 'dueRecurring' | 'fire' | 'fireAll'>,
    host: Host | undefined = first(),
  ): Promise<unknown[]> {
    const pass = new FiringPass();
    const errors: unknown[] = [];
    let nextFireAt;
    do {
      const fired = await fireDue(
        { store: store as RecurringStore, clock, events: new EventStream(host!.log) },
        undefined,
        pass,
      );
      errors.push(...fired.errors);
      ({ nextFireAt } = fired);
    } while (nextFireAt !== null && nextFireAt <= clock.now());

    return errors;
  }

  async function touch(sql: string): Promise<void> {
    await first().orm.em.fork().execute(sql);
  }
});

function named<Options>(count: number, options: Options): Record<string, Options> {
  return Object.fromEntries(Array.from({ length: count }, (_, index) => [`r-${index}`, options]));
}

/** As in an older version of Node. */
function unknownHere(zone: string): void {
  const { DateTimeFormat } = Intl;
  jest.spyOn(Intl, 'DateTimeFormat').mockImplementation(((locales?: string, options?: Intl.DateTimeFormatOptions) => {
    if (options?.timeZone === zone) throw new RangeError(`Invalid time zone specified: ${zone}`);
    return new DateTimeFormat(locales, options);
  }) as never);
}
