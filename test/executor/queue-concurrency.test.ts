import { expect, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import { until } from '../support/until.ts';
import { claimsOf, quiet } from './support/claims.ts';
import { forEachStore } from './support/each-store.ts';
import { HeldJobs } from './support/held-jobs.ts';
import { turns } from './support/latch.ts';

const work = defineJob<null>()({ name: 'work' });
const jobsIn = (queue: string, count: number, from = 0) =>
  Array.from({ length: count }, (_, n) => work.create(null, { queue, id: `${queue}-${from + n}` }));

forEachStore(app => {
  test('each queue runs up to its own concurrency, under one lease', async () => {
    const held = new HeldJobs(app, work);
    await app.jobs.submit([...jobsIn('reports', 4), ...jobsIn('mail', 6), ...jobsIn('other', 1)]);

    await app.executor([held.handler], { queues: { mail: 3, reports: 1 } }).start();
    await until(() => held.ids.length >= 4);

    expect(held.ids).toEqual(['mail-0', 'mail-1', 'mail-2', 'reports-0']);
    expect(await app.jobs.admin.executors()).toMatchObject([
      { queues: ['mail', 'reports'], concurrency: 4, queueConcurrency: { mail: 3, reports: 1 }, running: 4 },
    ]);
  });

  test('no queue exceeds its concurrency while jobs are polled, notified and retried', async () => {
    const queues = { a: 3, b: 1, c: 2, idle: 5 };
    const [running, most] = [{ a: 0, b: 0, c: 0 }, { a: 0, b: 0, c: 0 }]; // prettier-ignore
    const retried = defineJob<'a' | 'b' | 'c'>()({ name: 'retried', retry: { base: 0 } });
    const each = (count: number) =>
      (['a', 'b', 'c'] as const).flatMap(queue =>
        Array.from({ length: count }, () => retried.create(queue, { queue })),
      );
    let done = 0;
    const handler = app.jobs.handler(retried, async ({ payload: queue, attempt }) => {
      most[queue] = Math.max(most[queue], ++running[queue]);
      await turns(3);
      running[queue]--;
      if (attempt === 1) throw new Error('once more');
      done++;
    });
    await app.jobs.submit(each(6));

    await app.executor([handler], { queues }).start();
    await until(() => done === 18);
    await app.jobs.submit(each(4));
    await until(() => done === 30);

    expect(most).toEqual({ a: 3, b: 1, c: 2 });
  });

  test('one notification starts jobs in several queues, each up to its concurrency', async () => {
    const held = new HeldJobs(app, work);
    // The store says so once it knows that no queue has a global limit. No poll then follows a notified claim.
    const claims = claimsOf(app, async answer => void Object.assign(answer, { isExhausted: true }));
    await app.executor([held.handler], { queues: { a: 1, b: 2, c: 2, idle: 10 } }).start();
    await quiet(claims);

    await app.jobs.submit([...jobsIn('b', 1), ...jobsIn('c', 1)]);
    await until(() => held.ids.length >= 2);
    await app.jobs.submit(jobsIn('a', 3));
    await until(() => held.ids.length >= 3);

    expect(held.ids).toEqual(['a-0', 'b-0', 'c-0']);
    expect(claims.some(({ request }) => request.lanes?.[0]?.queue === 'c')).toBe(app.notifiesLanes);
  });

  test('a full queue causes no claims and delays no other queue, and continues when its job ends', async () => {
    const [held, claims] = [new HeldJobs(app, work), claimsOf(app)];
    await app.jobs.submit(jobsIn('reports', 3));
    await app.executor([held.handler], { queues: { mail: 2, reports: 1 } }).start();
    await quiet(claims);
    const before = claims.length;

    await app.jobs.submit(jobsIn('reports', 1, 3));
    await quiet(claims);
    expect(claims).toHaveLength(app.notifiesLanes ? before : before + 1);

    await app.jobs.submit(jobsIn('mail', 1));
    await until(() => held.ids.includes('mail-0'));
    held.end('reports-0');
    await until(() => held.ids.includes('reports-1'));
  });

  test('a slot that is freed during a claim is used, although that claim filled the slots that it knew of', async () => {
    const held = new HeldJobs(app, work);
    await app.jobs.submit(jobsIn('mail', 4));
    const claims = claimsOf(app, async ({ attempts }) => {
      if (attempts[0]?.id === 'mail-2') {
        held.end('mail-1');
        await until(async () => (await app.jobs.get('mail-1'))?.state === 'succeeded');
      }
    });
    await app.executor([held.handler], { queues: { mail: 2, idle: 1 } }).start();
    await quiet(claims);

    held.end('mail-0');

    await until(() => held.ids.includes('mail-3'));
  });

  test('the slot of a crash suspect that has to wait goes to another job', async () => {
    const [held, { store }] = [new HeldJobs(app, work), app.jobs];
    const suspect = { queue: 'mail', priority: 1, maxAttempts: 2, onInterrupt: 'requeue' } as const;
    await app.jobs.submit([...['a', 'b'].map(id => work.create(null, { ...suspect, id })), ...jobsIn('mail', 1)]);
    await store.register({ id: 'dead', name: 'dead', host: 'h', leaseUntil: app.clock.now() + 1000, metadata: {} });
    await store.claim({ executorId: 'dead', definitions: [work], queues: null, limit: 2 });
    app.clock.advance(1000);

    await app.executor([held.handler], { queues: { mail: 2, idle: 1 }, lease: '60s' }).start();

    await until(() => held.ids.includes('mail-0'));
    expect(held.ids).toHaveLength(2);
  });

  test('queues take turns, so an older backlog does not starve another queue', async () => {
    const ran: string[] = [];
    await app.jobs.submit(jobsIn('mail', 30));
    await app.jobs.submit(jobsIn('reports', 1));
    // Each claim waits for the earlier handlers, so that `mail` is never full.
    claimsOf(app, undefined, () => turns(5));
    const handler = app.jobs.handler(work, job => void ran.push(job.id));

    await app.executor([handler], { queues: { mail: 2, reports: 1 } }).start();
    await until(() => ran.length === 31);

    expect(ran.indexOf('reports-0')).toBe(2);
  });

  test('an idle executor polls twenty queues with one claim', async () => {
    const claims = claimsOf(app);
    const queues = Object.fromEntries(Array.from({ length: 20 }, (_, n) => [`queue-${n}`, 1]));

    await app.executor([new HeldJobs(app, work).handler], { queues }).start();
    await quiet(claims);

    expect(claims.length).toBeLessThanOrEqual(2);
    expect(claims[0]!.request.queues).toHaveLength(20);
  });

  test("a queue's global limit and pause still apply", async () => {
    const [held, claims] = [new HeldJobs(app, work), claimsOf(app)];
    await app.jobs.queues.limit('mail', 2);
    await app.jobs.queues.pause('paused');
    await app.jobs.submit([...jobsIn('paused', 1), ...jobsIn('mail', 4), ...jobsIn('reports', 2)]);

    await app.executor([held.handler], { queues: { paused: 1, mail: 3, reports: 1 } }).start();
    await until(() => held.ids.length >= 3);
    await quiet(claims);

    expect(held.ids).toEqual(['mail-0', 'mail-1', 'reports-0']);
    held.end('mail-0');
    await until(() => held.ids.includes('mail-2'));
  });

  test('whyWaiting looks at the slots and the backlog of the job’s own queue', async () => {
    const held = new HeldJobs(app, work);
    await app.jobs.submit(jobsIn('reports', 3));
    await app.jobs.submit(jobsIn('mail', 2));
    await app.executor([held.handler], { queues: { mail: 1, reports: 1, idle: 1 } }).start();
    await until(() => held.ids.length === 2);

    expect(await app.jobs.whyWaiting('mail-1')).toMatchObject({ reason: 'executors_busy' });
    expect(await app.jobs.whyWaiting('reports-2')).toMatchObject({ reason: 'others_first', count: 1 });
  });

  test('a queue whose own slots are all stuck is reported as stalled', async () => {
    const held = new HeldJobs(app, work);
    await app.jobs.submit(jobsIn('reports', 2));
    const options = { queues: { mail: 1, reports: 1 }, progressInterval: 10, lease: false } as const;
    await app.executor([held.handler], options).start();
    await until(() => held.ids.length === 1);

    app.clock.advance(60_000);
    await until(async () => (await app.jobs.admin.executors())[0]?.problems !== undefined);

    expect((await app.jobs.admin.executors())[0]!.problems).toMatchObject([
      { code: 'slots_stalled', message: expect.stringContaining('queue "reports"') },
    ]);
  });
});
