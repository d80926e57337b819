import { expect, test } from '@jest/globals';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { rescheduled } from '../../adapter/store/given.ts';
import { forEachStore, keyed } from './keyed-queue.ts';

const one = keyed({ concurrency: 1 });
const hourly = keyed({ rate: { max: 1, per: '1h' } }, 'call');
const ordered = keyed({ ordered: true }, 'post');
const fair = keyed({}, 'fair');
const minutes = 60_000;

forEachStore(queue => {
  const why = (id: string) => queue.jobs.whyWaiting(id);
  const interrupt = (id: string) =>
    queue.store.recover([queue.attempts.get(id)!], { requeue: 'never', reason: 'shutdown' });
  const lagMs = async () => (await queue.jobs.admin.lag()).map(each => each.lagMs);
  const codes = async (options = {}) => (await queue.jobs.health(options)).problems ?? [];

  test('whyWaiting names a paused key, also without an executor', async () => {
    await queue.submit(one, 'a1');
    await queue.jobs.limits.pause('a', { actor: 'ann' });

    expect(await why('a1')).toEqual({
      reason: 'key_paused',
      key: 'a',
      changedBy: 'ann',
      changedAt: queue.in(0).notBefore,
      text: expect.stringContaining('The key "a" is paused; it was last changed by ann'),
    });
  });

  test("whyWaiting names a key's concurrency limit, and follows an override", async () => {
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1 a2');
    await worker.claimAll();

    expect(await why('a2')).toEqual({
      reason: 'key_concurrency',
      key: 'a',
      concurrency: 1,
      running: 1,
      text: expect.stringContaining('The key "a" has reached its concurrency limit of 1'),
    });
    await queue.jobs.limits.set('a', { concurrency: 2 });
    expect(await why('a2')).toMatchObject({ reason: 'about_to_start' });
  });

  test("whyWaiting names a key's rate limit and its next start", async () => {
    const worker = await queue.worker(hourly);
    await queue.submit(hourly, 'a1 a2');
    await worker.runInOrder();
    const nextStartAt = queue.in(3_600_000).notBefore;

    expect(await why('a2')).toEqual({
      reason: 'key_rate',
      key: 'a',
      rate: { max: 1, perMs: 3_600_000 },
      nextStartAt,
      text: expect.stringContaining(`1 per 3,600 s. Its next job can start at ${nextStartAt.toISOString()}`),
    });
  });

  test('whyWaiting names the job that holds an ordered key, in any scope', async () => {
    const worker = await queue.worker(ordered);
    await queue.submit(ordered, 'a1', { scope: 'acme' });
    await queue.submit(ordered, 'a2');
    const holder = { scope: 'acme', id: 'a1' };

    expect(await queue.jobs.scope('acme').whyWaiting('a1')).toMatchObject({ reason: 'about_to_start' });
    expect(await why('a2')).toMatchObject({ reason: 'key_ordered', key: 'a', holder: { ...holder, state: 'queued' } });
    await worker.claimAll();
    expect(await why('a2')).toMatchObject({ holder: { ...holder, state: 'running' } });
    await interrupt('a1');
    expect(await why('a2')).toMatchObject({
      holder: { ...holder, state: 'interrupted' },
      text: expect.stringContaining('"a1" (interrupted) of the scope "acme" holds it. Retry that job'),
    });
  });

  test('the advice for an interrupted job without attempts left frees its ordered key', async () => {
    const worker = await queue.worker(ordered);
    await queue.submit(ordered, 'a1 a2', { maxAttempts: 1 });
    await worker.claimAll();
    await interrupt('a1');

    expect(await queue.jobs.retry('a1')).toBe('no_starts_left');
    for (const { text } of [await why('a1'), await why('a2')]) {
      expect(text).toContain('`resurrect()`');
      expect(text).not.toContain('`retry()`');
    }
    await queue.jobs.resurrect('a1');
    expect(await worker.runInOrder()).toEqual(['a1', 'a2']);
  });

  test('purging an interrupted job frees its ordered key, once its dependent jobs are cancelled', async () => {
    const worker = await queue.worker(ordered);
    await queue.submit(ordered, 'a1');
    await queue.submit(ordered, 'a2', { after: [{ scope: '', id: 'a1' }] });
    await queue.submit(ordered, 'a3');
    await worker.claimAll();
    await interrupt('a1');
    const purge = () => queue.jobs.scope('').purge({ ids: ['a1'] }, { limit: 1 });

    expect(await purge()).toMatchObject({ affected: 0 });
    await queue.jobs.cancel('a2');
    expect(await purge()).toMatchObject({ affected: 1 });
    expect(await worker.runInOrder()).toEqual(['a3']);
  });

  test("the jobs ahead of a job are those of its own key, and never another key's backlog", async () => {
    const plain = defineJob<object>()({ name: 'plain' });
    await queue.worker(fair, plain as never);
    await queue.submit(fair, 'a1 a2 a3 a4 b1 b2 b3');
    await queue.jobs.submit(plain.create({}, { id: 'plain' }));

    expect(await why('b1')).toMatchObject({ reason: 'about_to_start' });
    expect(await why('b3')).toMatchObject({ reason: 'others_first', count: 2, isMore: false });
    expect(await why('plain')).toMatchObject({ reason: 'about_to_start' });
  });

  test('health counts full and paused keys, and their backlog is neither late nor stalled', async () => {
    const worker = await queue.worker(hourly, ordered, fair);
    const other = await queue.worker(one);
    expect((await queue.jobs.health()).checks.queues).not.toHaveProperty('limitKeys');
    await queue.jobs.limits.pause('p');
    await queue.submit(fair, 'p1');
    await queue.submit(hourly, 'r1 r2');
    await worker.runInOrder();
    await queue.submit(ordered, 'o1 o2');
    await worker.claimAll();
    await queue.end('o1', attempt => rescheduled(attempt, { nextRunAt: queue.at(3_600_000) }));
    await queue.submit(one, 'c1 c2');
    queue.clock.advance(30 * minutes);
    await other.claimAll();

    const limitKeys = { full: 2, paused: 1, isMore: false };
    expect(await queue.jobs.health()).toMatchObject({
      status: 'ok',
      checks: { queues: { limitKeys, behind: [{ queue: 'default', due: 4, lagMs: 0 }] } },
    });
    expect(await queue.jobs.admin.overview({ maxLag: '1m' })).toMatchObject({ problems: [], limitKeys });
    expect(await lagMs()).toEqual([0]);
  });

  test.each(['b1', 'free1'])('%s, which may start, is late behind the large backlog of a paused key', async id => {
    await queue.worker(one);
    await queue.jobs.limits.pause('a');
    await queue.submit(one, Array.from({ length: 600 }, (_, n) => `a${n}`).join(' '));
    queue.clock.advance(30 * minutes);
    await queue.submit(one, id);
    queue.clock.advance(10 * minutes);

    expect(await lagMs()).toEqual([600_000]);
    expect(await codes()).toEqual(['queue_stalled']);
    expect(await codes({ maxLag: '1m' })).toEqual(['queue_late']);
  });

  test("a limited key's lag begins when it gets room, not when its backlog was due", async () => {
    const worker = await queue.worker(hourly, one);
    await queue.submit(hourly, 'r1 r2');
    await worker.runInOrder();
    await queue.submit(one, 'c1 c2');
    await worker.claimAll();
    queue.clock.advance(60 * minutes);
    await queue.end('c1');
    queue.clock.advance(2);

    expect(await lagMs()).toEqual([2]);
    queue.clock.advance(6 * minutes);
    expect(await codes()).toEqual(['queue_stalled']);
  });

  test.each([one, ordered])('a key of $name that a hung handler fills is late, but not stalled', async definition => {
    const other = keyed({ concurrency: 1 }, 'other');
    const worker = await queue.worker(other);
    await queue.worker(definition);
    await queue.submit(other, 'a1');
    await worker.claimAll();
    await queue.submit(definition, 'a2');
    queue.clock.advance(30 * minutes);

    expect(await lagMs()).toEqual([30 * minutes]);
    expect(await codes({ maxLag: '10m' })).toEqual(['queue_late']);
    expect(await codes()).toEqual([]);
  });

  test("a start by a clock that was far ahead doesn't hide a key's lag", async () => {
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1 a2');
    queue.clock.advance(1000 * minutes);
    await worker.runInOrder(1);
    queue.clock.advance(-990 * minutes);

    expect(await lagMs()).toEqual([10 * minutes]);
  });

  test('an ordered key is blocked by the interrupted parent of its first job', async () => {
    const worker = await queue.worker(ordered);
    await queue.submit(ordered, 'free1');
    await queue.submit(ordered, 'a1', { after: [{ scope: '', id: 'free1' }] });
    await queue.submit(ordered, 'a2');
    await worker.claimAll();
    expect(await codes()).toEqual([]);

    await interrupt('free1');

    const { problems } = await queue.jobs.admin.overview();
    expect(problems).toMatchObject([{ code: 'key_blocked', key: 'a', id: 'free1' }, { code: 'jobs_failed' }]);
    await queue.jobs.markSucceeded('free1');
    expect(await worker.runInOrder()).toEqual(['a1', 'a2']);
  });

  test('an interrupted job that holds an ordered key is a problem until an operator resolves it', async () => {
    const worker = await queue.worker(ordered, one);
    await queue.submit(ordered, 'secret1 secret2');
    await queue.submit(one, 'b1');
    await worker.claimAll();
    await interrupt('secret1');
    await interrupt('b1');

    const health = await queue.jobs.health();
    expect(health).toMatchObject({ status: 'degraded', checks: { queues: { status: 'degraded' } } });
    expect(JSON.stringify(health)).not.toContain('secret');
    expect((await queue.jobs.admin.overview()).problems).toMatchObject([
      { code: 'key_blocked', key: 'secret', scope: '', id: 'secret1', affectsHealth: true },
      { code: 'jobs_failed' },
    ]);

    await queue.jobs.markSucceeded('secret1');
    expect(await codes()).toEqual(['jobs_failed']);
  });
});
