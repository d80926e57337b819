import { expect, test } from '@jest/globals';
import { defineJob } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { forEachStore } from './every-store.ts';

const sync = defineJob<null>()({ name: 'sync' });
const job = sync.create(null);

forEachStore(app => {
  /** Advances the clock, drains, and returns the times of the occurrences that ran. */
  async function runsAfter(minutes: number): Promise<string[]> {
    const runs: string[] = [];
    const handler = app.jobs.handler(sync, job => void runs.push(job.scheduledFor.toISOString().slice(11, 16)));
    app.clock.advance(minutes * 60_000);
    const kit = testJobs(app.jobs);
    await kit.drain({ handlers: [handler] });
    kit.clock.restore();

    return runs;
  }

  test('an interval fires at its multiples since the epoch, by the clock of the test kit', async () => {
    const kit = testJobs(app.jobs);
    const runs: Date[] = [];
    const handlers = [app.jobs.handler(sync, job => void runs.push(job.scheduledFor))];
    kit.clock.set(new Date('2030-01-01T01:00Z'));
    await app.jobs.recurring.upsert('sync', { every: '90m', job });

    const counts = [];
    for (const by of ['29m', '1m', '89m', '1m'] as const) {
      kit.clock.advance(by);
      counts.push((await kit.drain({ handlers })).succeeded);
    }
    kit.clock.restore();

    expect(counts).toEqual([0, 1, 0, 1]);
    expect(runs).toEqual([new Date('2030-01-01T01:30Z'), new Date('2030-01-01T03:00Z')]);
  });

  test('a snapshot shows the interval, and its `cron` can be upserted again', async () => {
    const { recurring } = app.jobs;
    await recurring.replaceAll({ sync: { every: '90m', job } });
    const snapshot = (await recurring.get('sync', { occurrences: 2 }))!;
    await recurring.upsert('sync', { cron: snapshot.cron, timeZone: snapshot.timeZone, job });

    expect(snapshot).toMatchObject({
      cron: '@every 5400s',
      every: '1h30m',
      timeZone: 'UTC',
      occurrences: [new Date('2030-01-01T01:30Z'), new Date('2030-01-01T03:00Z')],
    });
    expect(await recurring.get('sync', { occurrences: 2 })).toEqual(snapshot);
  });

  test.each([
    [{ missed: 'one' }, ['04:30']],
    [{ missed: 'none' }, []],
    [{ missed: { upTo: 2 } }, ['03:00', '04:30']],
    [{ missed: { upTo: 2 }, overlap: 'skip' }, ['03:00']],
  ] as const)('an interval with %j makes up for %j', async (options, runs) => {
    await app.jobs.recurring.upsert('sync', { every: '90m', job, ...options });

    expect(await runsAfter(300)).toEqual(runs);
  });

  test('an unchanged interval keeps its due occurrence, and a changed one continues on its own grid', async () => {
    const { recurring } = app.jobs;
    await recurring.upsert('sync', { every: '90m', job });
    app.clock.advance(100 * 60_000);
    await recurring.upsert('sync', { every: 5_400_000, job });
    expect(await runsAfter(0)).toEqual(['01:30']);

    await recurring.upsert('sync', { every: '40m', job });
    expect(await runsAfter(20)).toEqual(['02:00']);
  });

  test('a paused interval resumes on its grid', async () => {
    const { recurring } = app.jobs;
    await recurring.upsert('sync', { every: '90m', job });
    await recurring.pause('sync');
    expect(await runsAfter(100)).toEqual([]);

    await recurring.resume('sync');
    expect(await runsAfter(80)).toEqual(['03:00']);
  });

  test('aliases and open steps are stored expanded', async () => {
    await app.jobs.recurring.replaceAll({
      daily: { cron: '@daily', timeZone: 'Europe/Berlin', job },
      quarters: { cron: '0/15 * * * *', job },
    });

    expect(await app.jobs.recurring.list()).toMatchObject([
      { cron: '0-59/15 * * * *', nextFireAt: new Date('2030-01-01T00:15Z') },
      { cron: '0 0 * * *', nextFireAt: new Date('2030-01-01T23:00Z') },
    ]);
  });

  test.each([
    [{ every: '1500ms' }, 'every'],
    [{ every: 0 }, 'every'],
    [{ every: 90 }, 'every'],
    [{ every: -1000 }, 'every'],
    [{ every: null }, 'every'],
    [{ every: 'often' }, 'every'],
    [{ every: '1h', cron: '@hourly' }, 'every'],
    [{ every: '1h', timeZone: 'UTC' }, 'timeZone'],
    [{ cron: '@every 60s', timeZone: 'Europe/Berlin' }, 'timeZone'],
    [{}, 'cron'],
  ])('%j is rejected', async (options, option) => {
    const upsert = app.jobs.recurring.upsert('sync', { ...options, job } as never);

    await expect(upsert).rejects.toMatchObject({ code: 'INVALID_OPTION', option });
    expect(await app.jobs.recurring.list()).toEqual([]);
  });
});
