import { describe, expect, test } from '@jest/globals';
import { QueryTooSlowError } from '../../src/index.ts';
import { rescheduled, succeeded } from '../adapter/store/given.ts';
import { insertMany } from '../adapter/store/many-jobs.ts';
import { aSubmission, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { failJob } from './support/failed-job.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

forEachDriver(driver => {
  const on = useJobs(driver);
  const visitor = new Visitor(on);
  const later = new Date('2031-01-01');
  const until = '2100-01-01';

  const start = async (id: string) => {
    await on.jobs.submit(aSubmission({ id }));
    return (await on.store.tryStart({ scope: '', id }, 'executor-1'))!;
  };
  const navOf = async (query: Readonly<Record<string, string>>, access = everything) => {
    const { text } = await visitor.get({ page: 'jobs', ...query }, access);
    return textOf(/aria-label="(?:States|Jobs by state)">(.*?)<\/nav>/s.exec(text)![1]!).trim();
  };
  const cancelledIds = async () => (await on.jobs.admin.list({ states: ['cancelled'] })).jobs.map(({ id }) => id);

  async function arrange(): Promise<void> {
    on.clock.advance(3_600_000);
    await on.store.settle([
      rescheduled(await start('retrying'), { nextRunAt: later.getTime() * 1000 }),
      rescheduled(await start('due-retry')),
    ]);
    await on.jobs.submit([aSubmission({ id: 'due' }), aSubmission({ id: 'scheduled', notBefore: later })]);
    await failJob(on, aSubmission({ id: 'failed', scope: 'acme', queue: 'mail' }));
  }

  describe('the counts', () => {
    const all = 'Queued 4 Scheduled 1 Retrying 1 Running 0 Awaiting 0 Succeeded 0 Failed 1 Interrupted 0 Cancelled 0';
    const onlyFailed = /^All 1 Queued 0 Scheduled 0 Retrying 0 .* Failed 1/;

    test('stand on the tabs and on the overview', async () => {
      await arrange();

      expect(await navOf({})).toBe(`All 5 ${all.replace('Running', 'Signals Running')}`);
      expect(await navOf({ page: 'overview' })).toBe(all);
    });

    test('follow the scope and queue filters, and are omitted with a text filter', async () => {
      await arrange();

      expect(await navOf({ scope: 'acme' })).toMatch(onlyFailed);
      expect(await navOf({ queue: 'mail' })).toMatch(onlyFailed);
      expect(await navOf({ text: 'route' })).not.toMatch(/\d/);
    });

    test("cover only a restricted user's scope, also when those of all scopes are cached", async () => {
      await arrange();
      await insertMany(on.orm, 'many', 1000);

      expect(await navOf({})).toContain('Queued 1,004');
      expect(await navOf({}, { ...everything, scopes: ['acme'] })).toMatch(onlyFailed);
    });

    test('are a question mark if counting stopped before it found a job', async () => {
      await insertMany(on.orm, 'many', 10_001, { state: 'succeeded' });

      expect(await navOf({ queue: 'rare' })).toMatch(/^All \? Queued 0 .* Succeeded \? Failed 0/);
    });

    test('are omitted if counting times out, and the page still opens', async () => {
      const countByState = () => Promise.reject(new QueryTooSlowError('admin.countByState()'));
      const jobs = {
        ...on.jobs,
        scope: () => ({}),
        admin: { ...on.jobs.admin, countByState },
      } as never;

      for (const page of ['overview', 'jobs']) {
        const { status, text } = await new Visitor(on, { jobs }).get({ page });
        expect([page, status, /Queued \d/.test(textOf(text))]).toEqual([page, 200, false]);
      }
    });

    test('of thousands of jobs are cached for 15 seconds, or until an action', async () => {
      on.clock.advance(7_200_000);
      await insertMany(on.orm, 'many', 10_001, { state: 'succeeded' });
      expect(await navOf({})).toMatch(/Queued 0 .* Succeeded 10,000\+/);
      await on.jobs.submit(aSubmission({ id: 'a' }));

      on.clock.advance(14_999);
      expect(await navOf({})).toContain('Queued 0');
      on.clock.advance(1);
      expect(await navOf({})).toContain('Queued 1');
      await visitor.post({ page: 'job', scope: '', id: 'a' }, { action: 'cancel' });
      expect(await navOf({})).toMatch(/Queued 0 .* Cancelled 1/);
    });
  });

  describe.each(['scheduled', 'retrying'])('the tab %s', view => {
    test('lists only its jobs', async () => {
      await arrange();
      const { text } = await visitor.get({ page: 'jobs', view });

      expect([...text.matchAll(/<span class="id"><bdi>([^<]*)/g)].map(([, id]) => id)).toEqual([view]);
    });

    test('cancels only its jobs', async () => {
      await arrange();
      await visitor.post({ page: 'bulk', view }, { action: 'bulk-cancel', confirmed: 'yes', until });

      expect(await cancelledIds()).toEqual([view]);
    });

    test("doesn't cancel a selected job that has left it", async () => {
      await arrange();
      await on.jobs.runNow(view);
      const job = ['scheduled', 'retrying'].map(id => JSON.stringify(['', id]));
      await visitor.post({ page: 'jobs', view }, { action: 'bulk-cancel', confirmed: 'yes', until, job });

      expect(await cancelledIds()).toEqual([]);
    });
  });

  test('more than 500 scheduled jobs are cancelled by filter, without the other queued jobs', async () => {
    await arrange();
    await on.jobs.submit(Array.from({ length: 510 }, () => aSubmission({ notBefore: later })));
    await visitor.post({ page: 'bulk', view: 'scheduled' }, { action: 'bulk-cancel', confirmed: 'yes', until });

    expect(await navOf({})).toMatch(/Queued 3 Scheduled 0 Retrying 1 .* Cancelled 511/);
  });

  test('a row leads with the name, and shows how long the attempt took or has been running', async () => {
    const attempt = await start('quick');
    await start('slow');
    await failJob(on, aSubmission({ id: 'marked' }));
    await failJob(on, aSubmission({ id: 'checked' }), { outcome: 'interrupted', reason: 'lease_lapsed' });
    on.clock.advance(2500);
    await on.store.settle([succeeded(attempt)]);
    on.clock.advance(60_000);
    await on.jobs.markSucceeded('marked');
    await on.jobs.markSucceeded('checked', { actor: 'ann' });

    const text = textOf((await visitor.get({ page: 'jobs' })).text);

    expect(text).toMatch(/mail\.send default · quick succeeded 1 \/ \d+ 2\.5 s 1 min ago/);
    expect(text).toMatch(/mail\.send default · slow running 1 \/ \d+ 1 min 2 s 1 min ago/);
    expect(text).toMatch(/mail\.send default · marked succeeded 1 \/ \d+ 1 min ago/);
    expect(text).toMatch(/mail\.send default · checked succeeded 1 \/ \d+ 1 min ago/);
  });
});
