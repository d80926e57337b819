import { describe, expect, test } from '@jest/globals';
import { fireDue } from '../../../src/executor/maintenance/scheduler.ts';
import { defineJob, type Jobs, type RecurringOptions } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { useSeveral } from '../../faults/processes/support/several.ts';
import { forEachDriver } from '../../support/orm.ts';
import { forEachStore } from './every-store.ts';

const close = defineJob<null>()({ name: 'close' });
const job = close.create(null);
const nightly = { cron: '0 3 * * *', job };
const hourMs = 3_600_000;

/** Fires and runs what is due. @returns the days and times of the occurrences that ran */
async function runs(jobs: Jobs): Promise<string[]> {
  const times: string[] = [];
  const handler = jobs.handler(close, job => void times.push(job.scheduledFor.toISOString().slice(8, 16)));
  const kit = testJobs(jobs);
  await kit.drain({ handlers: [handler] }).finally(() => kit.clock.restore());

  return times;
}

forEachStore(app => {
  const edits = {
    upsert: (options: RecurringOptions) => app.jobs.recurring.upsert('close', options),
    replaceAll: (options: RecurringOptions) => app.jobs.recurring.replaceAll({ close: options }),
  };
  const nextFireAt = async () => (await app.jobs.recurring.get('close'))!.nextFireAt!.toISOString().slice(8, 16);

  describe.each(['upsert', 'replaceAll'] as const)('%s() of a schedule that is due at 03:00', method => {
    const edit = (change: object) => edits[method]({ ...nightly, ...change });

    test.each([
      ['an added hour', 3, { cron: '0 3,15 * * *' }, ['01T03:00'], '01T15:00'],
      ['a zone with the same offset', 3, { timeZone: 'Europe/London' }, ['01T03:00'], '02T03:00'],
      ['an interval', 3, { cron: undefined, every: '1h' }, ['01T03:00'], '01T04:00'],
      ['an earlier hour', 3, { cron: '0 2 * * *' }, [], '02T02:00'],
      ['an earlier hour, before it is due', 2.5, { cron: '0 2 * * *' }, [], '02T02:00'],
      ['a later hour', 3, { cron: '0 4 * * *' }, [], '01T04:00'],
      ['a later hour that has passed too', 5, { cron: '0 4 * * *' }, ['01T04:00'], '02T04:00'],
      ["an added hour, with missed: 'none'", 4, { cron: '0 3,15 * * *', missed: 'none' }, [], '01T15:00'],
      [
        'an added hour, two days late',
        51,
        { cron: '0 2,3 * * *', missed: { upTo: 9 } },
        ['01T03:00', '02T02:00', '02T03:00', '03T02:00', '03T03:00'],
        '04T02:00',
      ],
    ])('with %s', async (_, hours, change, expected, next) => {
      await edit({});
      app.clock.advance(hours * hourMs + 20_000);

      await edit(change);

      expect(await runs(app.jobs)).toEqual(expected);
      expect(await nextFireAt()).toBe(next);
    });

    test('fires once, however often two releases overwrite each other', async () => {
      await edit({});
      app.clock.advance(3 * hourMs);
      const times = [];

      for (const cron of ['0 3,15 * * *', '0 3 * * *', '0 3,15 * * *']) {
        await edit({ cron });
        times.push(...(await runs(app.jobs)));
      }

      expect(times).toEqual(['01T03:00']);
    });

    test('keeps no occurrence of a pause', async () => {
      await edit({});
      await app.jobs.recurring.pause('close');
      app.clock.advance(4 * hourMs);

      await edit({ cron: '0 3,15 * * *' });

      expect(await nextFireAt()).toBe('01T15:00');
    });
  });
});

forEachDriver(driver => {
  const { hosts, clock } = useSeveral(driver, 2);
  const twiceDaily = { cron: '0 3,15 * * *', job };

  async function makeDue(): Promise<void> {
    await hosts[0]!.jobs.recurring.upsert('close', nightly);
    clock.advance(3 * hourMs + 20_000);
  }

  test('an edit in a transaction keeps the occurrence that is due', async () => {
    const { orm, jobs } = hosts[0]!;
    await makeDue();

    await orm.em.fork().transactional(em => jobs.in(em).recurring.upsert('close', twiceDaily));

    expect(await runs(jobs)).toEqual(['01T03:00']);
  });

  test('two replicas that store an edit and fire at once create one job', async () => {
    await makeDue();

    await Promise.all(
      hosts.map(async ({ jobs, recurring }) => {
        await jobs.recurring.upsert('close', twiceDaily);
        await fireDue({ store: recurring, clock, events: { emit() {} } });
      }),
    );

    expect((await hosts[0]!.jobs.admin.list({})).jobs).toHaveLength(1);
    expect((await hosts[0]!.jobs.recurring.get('close'))!.nextFireAt).toEqual(new Date('2030-01-01T15:00Z'));
  });

  test.each([
    [twiceDaily, '2030-01-01T15:00Z'],
    [{ ...nightly, timeZone: 'Europe/London' }, '2030-01-02T03:00Z'],
  ])(
    "a firing that was planned before an edit doesn't store the old schedule's next time (%#)",
    async (edited, next) => {
      const { jobs, recurring } = hosts[0]!;
      const store = recurring;
      await makeDue();
      const editingAfterRead = Object.assign(Object.create(store), {
        dueRecurring: (limit: number) =>
          store.dueRecurring(limit).finally(() => jobs.recurring.upsert('close', edited)),
      });

      await fireDue({ store: editingAfterRead, clock, events: { emit() {} } });

      expect((await jobs.admin.list({})).jobs).toEqual([]);
      expect(await runs(jobs)).toEqual(['01T03:00']);
      expect((await jobs.recurring.get('close'))!.nextFireAt).toEqual(new Date(next));
    },
  );
});
