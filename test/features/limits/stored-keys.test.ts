import { expect, test } from '@jest/globals';
import { registerHandler } from '../../../src/core/attempts/handler.ts';
import { declaredSchedule, withSchedule } from '../../../src/core/recurring/recurring-options.ts';
import { defineJob, PermanentError, type AnyDefinition } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { aJob, forEachStore, keyed, type Keyed } from './keyed-queue.ts';

const sync = keyed({ concurrency: 1 });
const ordered = keyed({ ordered: true });
const alert = defineJob<Keyed>()({ name: 'alert', limit: { key: ({ key }) => key && `alert:${key}` } });
const report = defineJob<Keyed>()({ name: 'report', onFailure: alert });

forEachStore(queue => {
  const keyOf = async (id: string) => (await queue.jobs.get(id))!.limitKey;
  const keysOf = async (name: string) =>
    (await queue.jobs.admin.list({ names: [name] })).jobs.map(job => job.limitKey).sort();
  const createdAts = async (...ids: string[]) => (await Promise.all(ids.map(id => queue.jobs.get(id)))).map(job => job!.createdAt.getTime()); // prettier-ignore

  async function drain(handler: object): Promise<void> {
    const kit = testJobs(queue.jobs);
    await kit.drain({ handlers: [handler as never] }).finally(() => kit.clock.restore());
  }
  const fail = (definition: AnyDefinition) => drain(registerHandler(definition, () => Promise.reject(new PermanentError('no')))); // prettier-ignore

  test('a snapshot has the key, unless `key` returned null', async () => {
    const results = await queue.jobs.submit([aJob(sync, 'a1'), aJob(sync, 'free1')]);

    expect(results.map(({ job }) => job.limitKey)).toEqual(['a', undefined]);
    expect(await keyOf('a1')).toBe('a');
    expect(await queue.jobs.get('free1')).not.toHaveProperty('limitKey');
  });

  test('each job keeps its own key in single, concurrent and bulk submits', async () => {
    const create = (key: string) => sync.create({ key });
    await queue.jobs.submit(create("it's 🎁"));
    await Promise.all(['b', 'c'].map(key => queue.jobs.submit(create(key))));
    await queue.jobs.submit(['d', 'e'].map(create));
    await queue.jobs.submit(['f', 'f'].map(create));

    expect(await keysOf('sync')).toEqual(['b', 'c', 'd', 'e', 'f', 'f', "it's 🎁"]);
  });

  test("the key isn't part of the identity", async () => {
    await queue.submit(sync, 'a1');
    const renamed = defineJob<Keyed>()({ name: 'sync', limit: { key: () => 'other' } });

    expect(await queue.jobs.submit(aJob(renamed, 'a1'))).toMatchObject({ created: false, job: { limitKey: 'a' } });
  });

  test('a repaired payload brings its key, and other repairs keep it', async () => {
    await queue.submit(sync, 'a1 a2 a3 a4 a5');
    await queue.jobs.cancel('a5');

    await queue.jobs.repair('a1', { repaired: sync.create({ key: 'b' }) });
    await queue.jobs.repair('a2', { repaired: sync.create({ key: null }) });
    await queue.jobs.repair('a3', { priority: 1 });
    await queue.jobs.repair('a4', { repaired: defineJob<Keyed>()({ name: 'sync' }).create({ key: 'b' }) });
    await queue.jobs.resurrect('a5', { repaired: sync.create({ key: 'c' }) });

    expect(await Promise.all(['a1', 'a2', 'a3', 'a4', 'a5'].map(keyOf))).toEqual(['b', undefined, 'a', 'a', 'c']);
  });

  test('the jobs of a recurring job get the key of its latest template', async () => {
    await queue.jobs.recurring.upsert('hourly', { every: '1h', job: sync.create({ key: 'a' }) });
    await queue.jobs.recurring.runNow('hourly');
    await queue.jobs.recurring.upsert('hourly', { every: '1h', job: sync.create({ key: 'b' }) });
    queue.clock.advance(3_600_000);
    await drain(registerHandler(report, () => {}));

    expect(await keysOf('sync')).toEqual(['a', 'b']);
  });

  test('a declared schedule follows its definition when that gets a limit', async () => {
    for (const definition of [defineJob<Keyed>()({ name: 'sync' }), sync]) {
      const schedule = declaredSchedule(definition, { key: 'a' }, { every: '1h' }, 0);
      await drain(withSchedule(registerHandler(definition, () => {}), schedule)); // prettier-ignore
      await queue.jobs.recurring.runNow('declared:sync');
    }

    expect(await keysOf('sync')).toEqual(['a', undefined]);
  });

  test("a failure job gets its own definition's key, also after a repair and from a recurring job", async () => {
    await queue.jobs.submit([report.create({ key: 'a' }), report.create({ key: 'x' }, { id: 'repaired' })]);
    await queue.jobs.repair('repaired', { repaired: report.create({ key: 'b' }) });
    await queue.jobs.recurring.upsert('hourly', { every: '1h', job: report.create({ key: 'c' }) });
    await queue.jobs.recurring.runNow('hourly');

    await fail(report);

    expect(await keysOf('alert')).toEqual(['alert:a', 'alert:b', 'alert:c']);
    expect(await keysOf('report')).toEqual([undefined, undefined, undefined]);
  });

  test("a failure job doesn't inherit the key of the job that failed", async () => {
    const onFailure = defineJob<Keyed>()({ name: 'alert' });
    const limited = defineJob<Keyed>()({ name: 'report', limit: { concurrency: 1 }, onFailure });
    await queue.jobs.submit(limited.create({ key: 'a' }));

    await fail(limited);

    expect([await keysOf('report'), await keysOf('alert')]).toEqual([['report'], [undefined]]);
  });

  test("a job of an ordered key is placed after the key's jobs although the clock is behind", async () => {
    await queue.submit(ordered, 'a9 c1');
    const [ahead] = await createdAts('a9');
    queue.clock.advance(-60_000);

    await queue.submit(ordered, 'b1');
    await queue.submit(ordered, 'a8 a7');
    const single = await queue.jobs.submit(ordered.create({ key: 'a' }));
    const bulk = await queue.jobs.submit([1, 2].map(() => ordered.create({ key: 'a' })));
    const concurrent = await Promise.all(['c', 'c', 'c'].map(key => queue.jobs.submit(ordered.create({ key }))));
    const ids = ['a9', 'a8', 'a7', ...[single, ...bulk].map(({ job }) => job.id)];

    expect(await createdAts('b1', ...ids)).toEqual([ahead! - 60_000, ...ids.map(() => ahead)]);
    expect(concurrent.map(({ job }) => job.createdAt.getTime())).toEqual([ahead, ahead, ahead]);
    const newestFirst = (await queue.jobs.admin.list({})).jobs.filter(({ limitKey }) => limitKey === 'a');
    expect(newestFirst.map(({ id }) => id)).toEqual(ids.toReversed());
  });

  test("recurring and failure jobs don't overtake the jobs of an ordered key although the clock is behind", async () => {
    const failing = defineJob<Keyed>()({ name: 'report', onFailure: ordered });
    queue.clock.advance(60_000);
    await queue.submit(ordered, 'a1');
    queue.clock.advance(-60_000);

    await queue.jobs.recurring.upsert('hourly', { every: '1h', job: ordered.create({ key: 'a' }) });
    const occurrence = await queue.jobs.recurring.runNow('hourly');
    await queue.jobs.submit(failing.create({ key: 'a' }));
    await fail(failing);
    queue.clock.advance(60_000);

    expect(await (await queue.worker(ordered)).runInOrder()).toEqual(['a1', occurrence!.id, expect.any(String)]);
  });

  test('a job whose parent is deduplicated to a later job of its ordered key is refused', async () => {
    const [holder, parent] = ['a2', 'b1'].map(id => aJob(ordered, id, { dedupe: { key: 'k' } }));
    const child = aJob(ordered, 'a1', { after: [parent!] });

    await expect(queue.jobs.submit([child, holder!, parent!])).rejects.toThrow('list a parent before its children');
  });

  test('a job that would wait for a later job of its ordered key is refused', async () => {
    const parent = aJob(ordered, 'a1');
    const child = aJob(ordered, 'a2', { after: [parent] });

    await expect(queue.jobs.submit([child, parent])).rejects.toThrow('list a parent before its children');

    expect(await queue.jobs.submit([parent, child])).toMatchObject([{ created: true }, { created: true }]);
    expect(await queue.jobs.submit([aJob(ordered, 'c1', { after: [aJob(ordered, 'b1')] }), aJob(ordered, 'b1')])).toHaveLength(2); // prettier-ignore
  });
});
