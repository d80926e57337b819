import { describe, expect, test } from '@jest/globals';
import { scopeHash } from '../../src/core/job/option-checks.ts';
import { InvalidOptionError, type JobFilter, type StateCounts } from '../../src/index.ts';
import type { Jobs } from '../../src/jobs.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { ended, rescheduled, snoozed, succeeded } from '../adapter/store/given.ts';
import { insertMany } from '../adapter/store/many-jobs.ts';
import { anExecutor, aSubmission, buildReport, ManualClock, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';

const later = new Date('2031-01-01');
const nextRunAt = later.getTime() * 1000;

async function arrange(jobs: Jobs | MemoryJobs): Promise<void> {
  const start = async (id: string, scope = '') => {
    await jobs.submit(aSubmission({ id, scope }));
    return (await jobs.store.tryStart({ scope, id }, 'executor-1'))!;
  };

  await start('running');
  await jobs.store.settle([
    succeeded(await start('succeeded')),
    ended(await start('failed', 'acme'), 'failed'),
    rescheduled(await start('retrying', 'acme'), { nextRunAt }),
    rescheduled(await start('due-retry')),
    snoozed(await start('snoozed'), { nextRunAt: nextRunAt + 1000 }),
  ]);
  await jobs.submit([
    aSubmission({ id: 'due' }),
    aSubmission({ id: 'scheduled', definition: buildReport, queue: 'reports', notBefore: later }),
    aSubmission({ id: 'awaiting', after: [{ scope: '', id: 'due' }], notBefore: later }),
  ]);
}

/** The counts that aren't exactly 0. */
function textOf(counts: StateCounts): string {
  return Object.entries(counts)
    .filter(([, { count, isMore }]) => count > 0 || isMore)
    .map(([state, { count, isMore }]) => `${state} ${count}${isMore ? '+' : ''}`)
    .sort()
    .join(', ');
}

function onEveryStore(open: () => Promise<{ jobs: Jobs | MemoryJobs; now: Date }>): void {
  test.each<[JobFilter, string]>([
    [{}, 'awaiting 1, failed 1, queued 5, retrying 1, running 1, scheduled 2, succeeded 1'],
    [{ scope: 'acme' }, 'failed 1, queued 1, retrying 1'],
    [{ scope: '', names: [buildReport.name] }, 'queued 1, scheduled 1'],
    [{ queues: ['reports'] }, 'queued 1, scheduled 1'],
    [{ queues: [] }, ''],
  ])('countByState(%j)', async (filter, expected) => {
    const { jobs } = await open();
    await arrange(jobs);

    expect(textOf(await jobs.admin.countByState(filter))).toBe(expected);
  });

  test('dueAfter and hasFailed select the scheduled and the retrying jobs', async () => {
    const { jobs, now } = await open();
    await arrange(jobs);
    const idsOf = async (filter: JobFilter) => {
      return (await jobs.admin.list(filter, { order: 'due' })).jobs.map(({ id }) => id).join(' ');
    };

    expect(await idsOf({ dueAfter: now })).toBe('retrying scheduled snoozed');
    expect(await idsOf({ dueAfter: later })).toBe('snoozed');
    expect(await idsOf({ dueAfter: now, hasFailed: false })).toBe('scheduled snoozed');
    expect(await idsOf({ hasFailed: true })).toBe('due-retry retrying');
    expect(await jobs.admin.count({ states: ['queued'], dueAfter: now })).toEqual({ count: 3, isMore: false });
    expect(await jobs.admin.cancelAll({ dueAfter: now, hasFailed: true }, { limit: 10 })).toMatchObject({
      affected: 1,
    });
  });

  test('a snapshot has the start of the last attempt', async () => {
    const { jobs, now } = await open();
    await arrange(jobs);

    expect(await jobs.get('succeeded')).toMatchObject({ startedAt: now });
    expect(await jobs.get('due')).toMatchObject({ startedAt: null });
  });

  test('an invalid filter is refused', async () => {
    const { admin } = (await open()).jobs;

    await expect(admin.countByState({ text: 'a' } as never)).rejects.toThrow(InvalidOptionError);
    await expect(admin.list({ hasFailed: 'false' as never })).rejects.toThrow(InvalidOptionError);
    await expect(admin.list({ dueAfter: new Date(NaN) })).rejects.toThrow(InvalidOptionError);
  });
}

describe('in memory', () => {
  onEveryStore(async () => {
    const clock = new ManualClock();
    const jobs = new MemoryJobs({ clock });
    await jobs.store.register(anExecutor({ id: 'executor-1', leaseUntil: null }));
    return { jobs, now: new Date(clock.now() / 1000) };
  });
});

forEachDriver(driver => {
  const on = useJobs(driver);
  const examined = driver === 'sqlite' ? 2000 : 10_000;

  onEveryStore(async () => ({ jobs: on.jobs, now: new Date(on.clock.now() / 1000) }));

  test("a long lane is counted in part, and doesn't hide the retries of another", async () => {
    await arrange(on.jobs);
    await insertMany(on.orm, 'many', 10_100, { queue: `'a'`, nextRunAt: `${nextRunAt} + i` });

    expect(textOf(await on.jobs.admin.countByState())).toBe(
      `awaiting 1, failed 1, queued 10000+, retrying 1+, running 1, scheduled ${examined - 1}+, succeeded 1`,
    );
    expect(textOf(await on.jobs.admin.countByState({ scope: 'acme' }))).toBe('failed 1, queued 1, retrying 1');
  });

  test('in a large scope, the rare states are counted exactly', async () => {
    await arrange(on.jobs);
    await insertMany(on.orm, 'many', 10_100, { state: 'succeeded' });
    await on.orm.em.fork().execute(`update durable_job set scope_hash = ? where id like 'many-%'`, [scopeHash('')]);

    expect(textOf(await on.jobs.admin.countByState({ scope: '' }))).toMatch(
      /^awaiting 1, queued 4, running 1, scheduled 2, succeeded \d{4,5}\+$/,
    );
  });

  test("a list of jobs that are due later doesn't scan the due ones", async () => {
    await arrange(on.jobs);
    await insertMany(on.orm, 'due', 300);

    const filter = { dueAfter: new Date(on.clock.now() / 1000), hasFailed: true };
    const page = await on.jobs.admin.list(filter, { order: 'due', examine: 100 });

    expect(page).toMatchObject({ jobs: [{ id: 'retrying' }], searchedTo: null });
  });
});
