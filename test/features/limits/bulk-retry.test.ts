import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { Jobs } from '../../../src/jobs.ts';
import { Operator } from '../../cli/support/operator.ts';
import { textOf, Visitor } from '../../dashboard/support/visitor.ts';
import { Log } from '../../executor/support/log.ts';
import { aSubmission, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';

const post = defineJob<{ account: string }>()({
  name: 'entry.post',
  limit: { key: ({ account }) => account, ordered: true },
});
const idsUpTo = (count: number) => Array.from({ length: count }, (_, index) => `job-${index}`);

forEachDriver(driver => {
  const on = useJobs(driver);
  const operator = new Operator(on);
  const visitor = new Visitor(on);
  const anEntry = (id: string, scope?: string) => post.create({ account: 'a' }, { id, scope });

  /** An executor may start a job as soon as it is requeued, so this is the order in which the jobs can run. */
  let requeued: string[];
  let unsubscribe: () => void;
  beforeEach(() => {
    requeued = [];
    unsubscribe = on.jobs.events.subscribe(event => {
      if (event.event === 'job_retried' || event.event === 'job_resurrected') requeued.push(event.id);
    });
  });
  afterEach(() => unsubscribe());

  /** Stores the jobs as cancelled, which is quicker than failing them one by one. */
  async function deadLetters(submissions: ReturnType<typeof anEntry>[]) {
    await on.jobs.submit(submissions);
    await on.jobs.admin.cancelAll({}, { limit: 'all' });
    on.clock.advance(1000);
  }
  const someEntries = (count: number) => deadLetters(idsUpTo(count).map(id => anEntry(id)));
  const cancelled = { includeCancelled: true };

  test.each(['retry', 'resurrect'] as const)('%s() requeues a key oldest first, in batches', async call => {
    await someEntries(1300);
    const progress: number[] = [];

    const answer = await on.jobs.deadLetters[call](cancelled, {
      limit: 'all',
      onProgress: ({ affected }) => progress.push(affected),
    });

    expect(requeued).toEqual(idsUpTo(1300));
    expect(answer).toEqual({ matched: 1300, affected: 1300 });
    expect(progress).toEqual([0, 0, 50, 300, 550, 800, 1050, 1300]);
  });

  test('a numeric limit selects the newest jobs, and requeues them oldest first', async () => {
    await someEntries(310);

    expect(await on.jobs.deadLetters.resurrect(cancelled, { limit: 300 })).toEqual({ matched: 300, affected: 300 });
    expect(requeued).toEqual(idsUpTo(310).slice(10));
  });

  test('retry() reports progress while it skips jobs without attempts', async () => {
    const once = defineJob<object>()({ name: 'once', maxAttempts: 1, limit: { key: () => 'b', concurrency: 1 } });
    await someEntries(1);
    await on.jobs.submit([once.create({}), once.create({})]);
    const handler = on.jobs.handler(once, () => Promise.reject(new Error('broken')));
    const quiet = new Jobs({ orm: on.orm, clock: on.clock, logger: new Log() });
    await quiet.executor({ handlers: [handler] }).runUntilIdle();
    const progress: unknown[] = [];

    await on.jobs.deadLetters.retry(cancelled, { limit: 1, onProgress: soFar => progress.push(soFar) });

    expect(progress).toEqual([
      { matched: 1, affected: 0 },
      { matched: 2, affected: 0 },
      { matched: 3, affected: 1 },
    ]);
  });

  test('a limit that leaves older jobs with keys behind logs a warning', async () => {
    const log = new Log();
    const jobs = new Jobs({ orm: on.orm, logger: log });
    await someEntries(4);

    await jobs.deadLetters.resurrect(cancelled, { limit: 2, preview: true });
    await jobs.deadLetters.resurrect(cancelled, { limit: 2 });
    await jobs.deadLetters.resurrect(cancelled, { limit: 2 });

    expect(log.entries.filter(({ level }) => level === 'warn')).toEqual([
      { level: 'warn', event: 'retry_may_reorder', operation: 'deadLetters.resurrect()' },
    ]);
  });

  test('with `children`, a parent is not requeued before an older job of its key', async () => {
    await on.jobs.submit([anEntry('older'), anEntry('parent')]);
    await on.jobs.submit(aSubmission({ id: 'child', after: [{ scope: '', id: 'parent' }] }));
    await on.jobs.cancel('older');
    await on.jobs.cancel('parent');

    await on.jobs.deadLetters.resurrect({ ...cancelled, names: [post.name] }, { limit: 'all', children: true });

    expect(requeued).toEqual(['older', 'parent', 'child']);
  });

  test.each([
    ['before an older job of its key logs a warning', ['parent', 'other', 'child'], 1, 1],
    ['in its turn logs nothing', ['parent', 'child', 'other'], 0, 4],
  ])('a child that returns %s', async (_, ids, warnings, hoursApart) => {
    const log = new Log();
    const jobs = new Jobs({ orm: on.orm, logger: log });
    for (const id of ids) {
      const after = id === 'child' ? [{ scope: '', id: 'parent' }] : [];
      // Creation times only increase, so the clock must pass those of the earlier tests.
      on.clock.advance(hoursApart * 3_600_000);
      await on.jobs.submit(post.create({ account: 'a' }, { id, after }));
    }
    await on.jobs.cancel('other');
    await on.jobs.cancel('parent');

    await jobs.deadLetters.resurrect(cancelled, { limit: 'all', children: true });

    expect(log.entries.filter(({ event }) => event === 'retry_may_reorder')).toHaveLength(warnings);
  });

  test('with `children`, the result counts the selected children that returned with their parent', async () => {
    const children = idsUpTo(1300).map(id => aSubmission({ id, after: [{ scope: '', id: `parent-${id.at(-1)}` }] }));
    await on.jobs.submit(Array.from({ length: 10 }, (_, index) => aSubmission({ id: `parent-${index}` })));
    await deadLetters(children as never);

    const answer = await on.jobs.deadLetters.resurrect(cancelled, { limit: 'all', children: true });

    expect(answer).toEqual({ matched: 1310, affected: 1310 });
  });

  test('the command line keeps the order with a --limit above 1,000', async () => {
    await someEntries(1020);

    await operator.types('resurrect', '--state', 'cancelled', '--limit', '1020', '--yes');

    expect(requeued).toEqual(idsUpTo(1020));
  });

  test('the command line keeps the order of ids that are given newest first', async () => {
    await someEntries(3);

    await operator.types('resurrect', ...idsUpTo(3).reverse(), '--yes');

    expect(requeued).toEqual(idsUpTo(3));
  });

  test('the dashboard keeps the order of selected jobs whose scopes share a key', async () => {
    const keys = idsUpTo(4).map((id, index) => [index % 2 === 0 ? 'acme' : 'other', id] as const);
    await deadLetters(keys.map(([scope, id]) => anEntry(id, scope)));

    const job = keys.map(key => JSON.stringify(key)).reverse();
    await visitor.post({ page: 'jobs' }, { action: 'bulk-retry', job, confirmed: 'yes' });

    expect(requeued).toEqual(idsUpTo(4));
  });

  test('the dashboard warns before a retry that takes several requests', async () => {
    await someEntries(1001);

    const preview = await visitor.get({ page: 'bulk', do: 'bulk-retry', view: 'cancelled' });

    expect(textOf(preview.text)).toContain('can run out of order');
  });
});
