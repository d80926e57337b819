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
  const anEntry = (id: string, scope = '') => post.create({ account: 'a' }, { id, scope });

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
    expect(progress).toEqual([250, 500, 750, 1000, 1250, 1300]);
  });

  test('the oldest jobs are found by a scan in parts', async () => {
    const ids = idsUpTo(900);
    const isEntry = (index: number) => index % 7 === 0;
    await on.jobs.submit(ids.map((id, index) => (isEntry(index) ? anEntry(id) : aSubmission({ id }))));

    const found: string[] = [];
    let cursor: string | undefined;
    do {
      const page = await on.jobs.admin.list(
        { names: [post.name] },
        { order: 'oldest', examine: 90, limit: 13, cursor },
      );
      found.push(...page.jobs.map(({ id }) => id));
      cursor = page.next ?? undefined;
    } while (cursor !== undefined);

    expect(found).toEqual(ids.filter((_, index) => isEntry(index)));
  });

  test('a numeric limit selects the oldest jobs', async () => {
    await someEntries(310);

    expect(await on.jobs.deadLetters.resurrect(cancelled, { limit: 300 })).toEqual({ matched: 300, affected: 300 });
    expect(requeued).toEqual(idsUpTo(300));
  });

  test('retry() reports progress while it skips jobs without attempts', async () => {
    const once = defineJob<object>()({ name: 'once', maxAttempts: 1, limit: { key: () => 'b', concurrency: 1 } });
    await on.jobs.submit([once.create({}), once.create({})]);
    const handler = on.jobs.handler(once, () => Promise.reject(new Error('broken')));
    const quiet = new Jobs({ orm: on.orm, clock: on.clock, logger: new Log() });
    await quiet.executor({ handlers: [handler] }).runUntilIdle();
    await someEntries(1);
    const progress: unknown[] = [];

    await on.jobs.deadLetters.retry(cancelled, { limit: 1, onProgress: soFar => progress.push(soFar) });

    expect(progress).toEqual([
      { matched: 1, affected: 0 },
      { matched: 2, affected: 0 },
      { matched: 3, affected: 1 },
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

  /** `child` awaits `parent`, and `grandchild` awaits `child`. The filter `withdrawn` selects all but those two. */
  async function aFamilyAmong(ids: string[], given = {}) {
    const parents: Record<string, string> = { child: 'parent', grandchild: 'child' };
    for (const id of ids) {
      const options = id in parents ? { after: [{ scope: '', id: parents[id]! }], ...given } : {};
      await on.jobs.submit(post.create({ account: id === 'stranger' ? 'b' : 'a' }, { id, ...options }));
    }
    for (const id of ids.filter(id => !(id in parents))) await on.jobs.cancel(id);
    on.clock.advance(1000);
  }
  const withdrawn = { ...cancelled, reasons: ['cancel_requested'] } as const;

  test.each([
    [['parent', 'other', 'child']],
    [['parent', 'child', 'other']],
    [['parent', 'other', 'child', 'next', 'grandchild', 'last']],
  ])('with `children`, the jobs %j of a key return in that order', async ids => {
    await aFamilyAmong(ids);

    await on.jobs.deadLetters.resurrect(withdrawn, { limit: 'all', children: true });

    expect(requeued).toEqual(ids);
  });

  test('a child that returns after its parent keeps its delay', async () => {
    const notBefore = new Date(on.clock.now() / 1000 + 3_600_000);
    await aFamilyAmong(['parent', 'other', 'child'], { notBefore });

    await on.jobs.deadLetters.resurrect(withdrawn, { limit: 'all', children: true });

    expect(await on.jobs.get('child')).toMatchObject({ state: 'awaiting', nextRunAt: notBefore });
  });

  test('a child takes along the older jobs of its key that `limit` has left out', async () => {
    await aFamilyAmong(['parent', 'stranger', 'other', 'child', 'last']);

    const answer = await on.jobs.deadLetters.resurrect(withdrawn, { limit: 1, children: true });

    expect(requeued).toEqual(['parent', 'other', 'child']);
    expect(answer).toEqual({ matched: 2, affected: 2, dependents: 1 });
  });

  test('a retry that `onProgress` stops leaves no child of a requeued job cancelled', async () => {
    await aFamilyAmong(['parent', 'other', 'child']);
    const onProgress = () => {
      throw new Error('stop');
    };

    await expect(on.jobs.deadLetters.resurrect(withdrawn, { limit: 1, children: true, onProgress })).rejects.toThrow(
      'stop',
    );

    expect(requeued).toEqual(['parent', 'other', 'child']);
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

    await operator.types('retry', '--attempts=new', '--state', 'cancelled', '--limit', '1020', '--yes');

    expect(requeued).toEqual(idsUpTo(1020));
  });

  test('the command line keeps the order of ids that are given newest first', async () => {
    await someEntries(3);

    await operator.types('retry', '--attempts=new', ...idsUpTo(3).reverse(), '--yes');

    expect(requeued).toEqual(idsUpTo(3));
  });

  test('the dashboard keeps the order of selected jobs whose scopes share a key', async () => {
    const keys = idsUpTo(4).map((id, index) => [index % 2 === 0 ? 'acme' : 'other', id] as const);
    await deadLetters(keys.map(([scope, id]) => anEntry(id, scope)));

    const job = keys.map(key => JSON.stringify(key)).reverse();
    await visitor.post({ page: 'jobs' }, { action: 'bulk-retry', job, confirmed: 'yes' });

    expect(requeued).toEqual(idsUpTo(4));
  });

  test('the command line previews and retries the oldest jobs up to --limit', async () => {
    await someEntries(5);

    const { out } = await operator.types('retry', '--attempts=new', '--state', 'cancelled', '--limit', '2', '--yes');

    expect(out.match(/job-\d/g)).toEqual(idsUpTo(2));
    expect(requeued).toEqual(idsUpTo(2));
  });

  test('the dashboard begins with the oldest jobs if a retry takes several requests', async () => {
    await someEntries(1001);

    const form = { action: 'bulk-retry', confirmed: 'yes', until: new Date(on.clock.now() / 1000).toISOString() };
    await visitor.post({ page: 'bulk', do: 'bulk-retry', view: 'cancelled' }, form);

    expect(requeued).toEqual(idsUpTo(1000));
  });

  test('the dashboard refuses to retry a search with limit keys in several requests', async () => {
    await someEntries(501);

    const preview = await visitor.get({
      page: 'bulk',
      do: 'bulk-retry',
      view: 'cancelled',
      text: 'job-',
      match: 'displayed',
    });

    expect(textOf(preview.text)).toContain('would reorder jobs with limit keys');
  });
});
