import { expect, jest, test } from '@jest/globals';
import { aJob, keyed, type KeyedDefinition } from '../features/limits/keyed-queue.ts';
import { until } from '../support/until.ts';
import { claimsOf, quiet } from './support/claims.ts';
import { forEachStore } from './support/each-store.ts';
import { HeldJobs } from './support/held-jobs.ts';
import { turns } from './support/latch.ts';

const one = keyed({ concurrency: 1 });
const ordered = keyed({ ordered: true });
const hourly = keyed({ rate: { max: 2, per: '1h' } });

forEachStore(app => {
  const submit = (definition: KeyedDefinition, ids: string, given: Parameters<typeof aJob>[2] = {}) =>
    app.jobs.submit(ids.split(' ').map(id => aJob(definition, id, given)));

  test('the next job of a key starts when one ends here, without a notification', async () => {
    const held = new HeldJobs(app, one);
    jest.spyOn(app.jobs.store, 'subscribe').mockReturnValue(async () => {});
    await submit(one, 'a1 a2 a3');
    await app.executor([held.handler]).start();

    for (const id of ['a1', 'a2', 'a3']) {
      await until(() => held.ids.includes(id));
      expect(held.ids.at(-1)).toBe(id);
      held.end(id);
    }
  });

  test('a job that is enqueued for a full key starts when another executor ends the running one', async () => {
    const [first, second] = [new HeldJobs(app, one), new HeldJobs(app, one)];
    const claims = claimsOf(app);
    await submit(one, 'a1', { queue: 'first' });
    await app.executor([first.handler], { queues: ['first'] }).start();
    await until(() => first.ids.length === 1);
    await app.executor([second.handler], { queues: ['second'] }).start();
    await quiet(claims);
    await submit(one, 'a2', { queue: 'second' });
    await quiet(claims);
    expect(second.ids).toEqual([]);

    first.end('a1');

    await until(() => second.ids.length === 1);
  });

  test('the next job of an ordered key starts as soon as the waiting first one is cancelled', async () => {
    const held = new HeldJobs(app, ordered);
    const claims = claimsOf(app);
    await submit(ordered, 'a1', { notBefore: new Date('2040-01-01') });
    await submit(ordered, 'a2');
    await app.executor([held.handler]).start();
    await quiet(claims);
    expect(held.ids).toEqual([]);

    await app.jobs.scope('').cancel('a1');

    await until(() => held.ids.length === 1);
  });

  test.each([
    ['is full', one, 1],
    ['is held by an earlier job', ordered, 1],
    ['has used up its rate', hourly, 2],
  ])('the executor does not poll while a key %s', async (_, definition, started) => {
    const held = new HeldJobs(app, definition);
    const claims = claimsOf(app);
    await app.jobs.submit(Array.from({ length: 20 }, (_, index) => aJob(definition, `a${index}`)));
    await app.executor([held.handler]).start();
    await until(() => held.ids.length === started);
    await quiet(claims);

    // Nothing is due, so no timer shorter than the rate's period is set.
    expect(claims.at(-1)!.answer).toMatchObject({ attempts: [] });
    expect(claims.at(-1)!.answer!.nextDueAt ?? Infinity).toBeGreaterThanOrEqual(app.clock.now() + 3600e6);
    expect(claims.length).toBeLessThan(8);
    expect(held.ids).toHaveLength(started);
  });

  test('the executor does not poll while a key is paused, and starts its jobs when it is resumed', async () => {
    const held = new HeldJobs(app, one);
    const claims = claimsOf(app);
    await app.jobs.limits.pause('a');
    await submit(one, 'a1 a2');
    await app.executor([held.handler]).start();
    await quiet(claims);
    expect(claims.at(-1)!.answer).toMatchObject({ attempts: [], nextDueAt: null, isHeldBack: false });
    expect(claims.length).toBeLessThan(8);

    await app.jobs.limits.resume('a');

    await until(() => held.ids.length === 1);
  });

  test.each([
    ['concurrency', one, 1, { concurrency: 3 }],
    ['rate', hourly, 2, { rate: { max: 3, per: '1h' } }],
  ] as const)('a raised %s starts waiting jobs at once', async (_, definition, started, raised) => {
    const held = new HeldJobs(app, definition);
    const claims = claimsOf(app);
    await submit(definition, 'a1 a2 a3');
    await app.executor([held.handler]).start();
    await until(() => held.ids.length === started);
    await quiet(claims);

    await app.jobs.limits.set('a', raised);

    await until(() => held.ids.length === 3);
  });

  test('a job starts when the rate allows it, without a notification or a poll interval', async () => {
    const rapid = keyed({ rate: { max: 1, per: 20 } });
    const held = new HeldJobs(app, rapid);
    const claims = claimsOf(app);
    await submit(rapid, 'a1 a2');
    await app.executor([held.handler]).start();
    await until(() => claims.some(({ answer }) => answer?.nextDueAt === app.clock.now() + 20_000));
    expect(held.ids).toEqual(['a1']);

    app.clock.advance(20);

    await until(() => held.ids.length === 2);
  });

  test('60 jobs at 2 per second make exactly 60 handler calls, 2 in each second', async () => {
    const metered = keyed({ rate: { max: 2, per: '1s' } });
    const began = app.clock.now();
    const seconds: number[] = [];
    const handler = app.jobs.handler(metered, () => void seconds.push((app.clock.now() - began) / 1e6));
    const claims = claimsOf(app);
    await app.jobs.submit(Array.from({ length: 60 }, (_, index) => aJob(metered, `a${index}`)));
    const executors = [1, 2].map(() => app.executor([handler], { pollInterval: 10, lease: '1h', drainTimeout: '1m' }));
    await Promise.all(executors.map(executor => executor.start()));

    for (let second = 1; second <= 30; second++) {
      await until(() => seconds.length >= 2 * second);
      const { length } = claims;
      await until(() => claims.length > length);
      app.clock.advance(1000);
    }
    await Promise.all(executors.map(executor => executor.stop()));

    expect(seconds).toEqual(Array.from({ length: 60 }, (_, index) => Math.floor(index / 2)));
    const stored = await Promise.all(seconds.map((_, index) => app.jobs.scope('').get(`a${index}`)));
    expect(stored.filter(job => job?.state === 'succeeded' && job.attemptCount === 1)).toHaveLength(60);
  });

  test('with a concurrency per queue, no key exceeds its limit while jobs are polled, notified and retried', async () => {
    const two = keyed({ concurrency: 2 });
    const running = new Map<unknown, number>();
    let [most, done] = [0, 0];
    const handler = app.jobs.handler(two, async ({ payload: { key }, attempt }) => {
      running.set(key, (running.get(key) ?? 0) + 1);
      most = Math.max(most, running.get(key)!);
      await turns(3);
      running.set(key, running.get(key)! - 1);
      if (attempt === 1) throw new Error('once more');
      done++;
    });
    const retry = { base: 0 };
    await submit(two, 'a1 a2 a3 b1', { queue: 'x', retry });
    await submit(two, 'a4 b2 b3 b4', { queue: 'y', retry });

    await app.executor([handler], { queues: { x: 3, y: 3 } }).start();
    await until(() => done === 8);
    await submit(two, 'a5 a6 a7', { queue: 'y', retry });
    await until(() => done === 11);

    expect(most).toBe(2);
  });

  test('runUntilIdle() runs all jobs of a full or ordered key, and does not wait for a rate', async () => {
    const definitions = [one, keyed({ ordered: true }, 'ordered'), keyed({ rate: { max: 2, per: '1h' } }, 'hourly')];
    await submit(definitions[0]!, 'a1 a2 a3');
    await submit(definitions[1]!, 'b1 b2 b3');
    await submit(definitions[2]!, 'c1 c2 c3');

    const result = await app.executor(definitions.map(each => app.jobs.handler(each, () => {}))).runUntilIdle();

    expect(result).toMatchObject({ succeeded: 8, timedOut: false });
    expect(await app.jobs.scope('').get('c3')).toMatchObject({ state: 'queued', attemptCount: 0 });
  });

  test('runUntilIdle() claims again if other claims held the keys', async () => {
    const contended = { attempts: [], nextDueAt: null, isHeldBack: false, isContended: true };
    jest.spyOn(app.jobs.store, 'claim').mockResolvedValueOnce(contended);
    await submit(one, 'a1');

    expect(await app.executor([app.jobs.handler(one, () => {})]).runUntilIdle()).toMatchObject({ succeeded: 1 });
  });

  test('a timed-out handler keeps its place until it is abandoned', async () => {
    const ran: string[] = [];
    const handler = app.jobs.handler(one, async ({ id }) => {
      ran.push(`${id} after ${app.log.of('handler_abandoned').length} abandoned`);
      if (id === 'a1') await new Promise(() => {});
    });
    await submit(one, 'a1', { timeout: 10 });
    await submit(one, 'a2');

    await app.executor([handler], { abortGrace: 30 }).start();
    await until(() => ran.length === 2);

    expect(ran).toEqual(['a1 after 0 abandoned', 'a2 after 1 abandoned']);
  });

  test('job.transactional() gives the place back with its commit', async () => {
    const ran: string[] = [];
    const handler = app.jobs.handler(ordered, async job => {
      await job.transactional(async () => void ran.push(job.id));
    });
    await submit(ordered, 'a1 a2 a3');

    await app.executor([handler]).start();
    await until(() => ran.length === 3);

    expect(ran).toEqual(['a1', 'a2', 'a3']);
  });

  test('a job keeps its place during a graceful shutdown, and another executor then continues in order', async () => {
    const [leaving, staying] = [new HeldJobs(app, ordered), new HeldJobs(app, ordered)];
    const claims = claimsOf(app);
    await submit(ordered, 'a1 a2');
    const executor = app.executor([leaving.handler], { drainTimeout: '1h' });
    await executor.start();
    await until(() => leaving.ids.length === 1);
    await app.executor([staying.handler]).start();

    const stopped = executor.stop();
    await quiet(claims);
    expect(staying.ids).toEqual([]);
    leaving.end('a1');
    await stopped;

    await until(() => staying.ids.length === 1);
    expect([leaving.ids, staying.ids]).toEqual([['a1'], ['a2']]);
  });

  test('crash suspects that start one at a time use the rate once each, although they are claimed together', async () => {
    const metered = keyed({ rate: { max: 9, per: '1h' } });
    const ran: string[] = [];
    const { store } = app.jobs;
    await submit(metered, 'a1 a2 a3', { onInterrupt: 'requeue' });
    await store.register({ id: 'crashing', name: 'crashing', host: 'alpha', leaseUntil: null, metadata: {} });
    for (const id of ['a1', 'a2', 'a3', 'a1', 'a2', 'a3']) {
      const attempt = await store.tryStart({ scope: '', id }, 'crashing');
      await store.recover([attempt!], { requeue: 'declared', reason: 'lease_lapsed' });
    }

    await app.executor([app.jobs.handler(metered, ({ id }) => void ran.push(id))]).start();
    await until(() => ran.length === 3);

    expect(app.log.of('crash_suspect_started')).toHaveLength(3);
  });
});
