import { beforeEach, describe, expect, test } from '@jest/globals';
import { defineJob, defineWorkflow, PermanentError, type Jobs, type Submission } from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { anExecutor, ManualClock, useJobs } from '../support/builders.ts';
import { untilBlocked } from '../support/lock-waits.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';

const receipt = defineJob<string>()({ name: 'receipt', retry: { lifetime: '10h' } });
const hour = 3_600_000;
/** Hours after the start of the manual clock. */
const at = (hours: number) => new Date(Date.UTC(2030, 0, 1) + hours * hour);
const toB = { copyId: 'b', actor: 'ann' };

type Outcome = 'succeeded' | 'failed' | 'interrupted';

async function end({ store }: Jobs, id: string, outcome: Outcome = 'succeeded', scope = ''): Promise<void> {
  const attempt = { ...(await store.tryStart({ scope, id }, 'executor-1'))!, progress: null };
  await store.settle([
    outcome === 'succeeded'
      ? { ...attempt, outcome, resultRef: null }
      : { ...attempt, outcome, failureReason: 'timeout', error: 'Error: late' },
  ]);
}

async function finish(jobs: Jobs, job: Submission = receipt.create('x', { id: 'a' }), outcome?: Outcome) {
  await jobs.submit(job);
  await end(jobs, job.id, outcome, job.scope);
  return job.id;
}

function defineShared(on: { readonly jobs: Jobs; readonly clock: ManualClock }): void {
  const details = (id: string) => on.jobs.get(id, { payload: true });
  const ids = async () => (await on.jobs.admin.list()).jobs.map(({ id }) => id).sort();
  const audited = async () => (await on.jobs.admin.audit({ actions: ['run_again'] })).entries;

  async function expectRefusal(id: string, answer: string): Promise<void> {
    expect(await on.jobs.runAgain(id, { ...toB, force: true })).toEqual({ answer });
    expect([await details('b'), await audited()]).toEqual([null, []]);
  }

  test('the copy has the current payload and options, is due now, and leaves the original unchanged', async () => {
    const acme = on.jobs.scope('acme');
    const trace = { traceParent: `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`, baggage: 'tenant=acme' };
    const same = {
      scope: 'acme',
      maxAttempts: 3,
      onInterrupt: 'requeue',
      metadata: { to: 'Zoë' },
      subject: 'order:42',
      trace,
    } as const;
    await on.jobs.submit(receipt.create('old', { ...same, id: 'a', timeout: '5s', retry: false, notBefore: at(0) }));
    await acme.repair('a', { repaired: receipt.create("'?' 🙂"), queue: 'mail', priority: 7 });
    await end(on.jobs, 'a', 'succeeded', 'acme');
    const before = await acme.get('a', { payload: true });
    on.clock.advance(hour);

    expect(await acme.runAgain('a', toB)).toEqual({ answer: 'queued', copy: await acme.get('b') });

    expect(await acme.get('b', { payload: true })).toMatchObject({
      ...same, copyOf: 'a', changedBy: 'ann', payload: `"'?' 🙂"`, queue: 'mail', priority: 7, timeoutMs: 5000,
      state: 'queued', attemptCount: 0, isRepaired: false, notBefore: null, nextRunAt: at(1), retryUntil: null,
    }); // prettier-ignore
    expect(await on.jobs.store.tryStart({ scope: 'acme', id: 'b' }, 'executor-1')).toMatchObject({
      retryPolicy: false,
    });
    expect(await acme.get('a', { payload: true })).toEqual(before);
    expect(before).not.toHaveProperty('copyOf');
    expect(await audited()).toMatchObject([{ actor: 'ann', scope: 'acme', target: 'a', details: { copyId: 'b' } }]);
  });

  test('without a `copyId`, each call makes a copy', async () => {
    await finish(on.jobs);
    await Promise.all([on.jobs.runAgain('a'), on.jobs.runAgain('a')]);

    expect(await ids()).toHaveLength(3);
  });

  test('concurrent calls with one `copyId` make one copy, one audit entry and one event', async () => {
    await finish(on.jobs);
    const events: unknown[] = [];
    const unsubscribe = on.jobs.events.subscribe(event => void events.push(event));

    const results = await Promise.all(Array.from({ length: 6 }, () => on.jobs.runAgain('a', toB)));
    unsubscribe();

    expect(results.map(({ answer }) => answer).sort()).toEqual([...Array<string>(5).fill('already_copied'), 'queued']);
    expect(await ids()).toEqual(['a', 'b']);
    expect(await audited()).toHaveLength(1);
    expect(events).toMatchObject([{ event: 'job_staged', id: 'b' }]);
  });

  test("a repeated call finds a copy that has run, despite `keep: 'nothing'` and a deleted original", async () => {
    const id = await finish(on.jobs, receipt.create('x', { keep: 'nothing' }), 'failed');
    await on.jobs.markSucceeded(id);
    await on.jobs.runAgain(id, toB);
    await end(on.jobs, 'b');
    await on.jobs.scope('').purge({ ids: [id] }, { limit: 1 });

    expect(await on.jobs.runAgain(id, toB)).toMatchObject({ answer: 'already_copied', copy: { state: 'succeeded' } });
  });

  test('the id of the original, of an equal job or of its copy is rejected', async () => {
    await finish(on.jobs);
    await on.jobs.runAgain(await finish(on.jobs, receipt.create('x', { id: 'twin' })), toB);

    for (const copyId of ['a', 'twin', 'b']) {
      await expect(on.jobs.runAgain('a', { copyId })).rejects.toMatchObject({ option: 'copyId', value: copyId });
    }
  });

  test('executors are notified', async () => {
    await finish(on.jobs, receipt.create('x', { id: 'a' }));
    const kinds: string[] = [];
    const unsubscribe = on.jobs.store.subscribe(({ kind }) => void kinds.push(kind));

    await on.jobs.runAgain('a');

    await until(() => kinds.length > 0).finally(unsubscribe);
    expect(kinds).toContain('due');
  });

  test('a job that is unfinished, interrupted or in another scope is refused', async () => {
    const queued = receipt.create('x', { id: 'queued' });
    await on.jobs.submit([queued, receipt.create('x', { id: 'awaiting', after: [queued] })]);
    await on.jobs.store.tryStart((await on.jobs.submit(receipt.create('x', { id: 'running' }))).job, 'executor-1');

    for (const id of ['queued', 'awaiting', 'running']) await expectRefusal(id, 'not_finished');
    await expectRefusal(await finish(on.jobs, receipt.create('x'), 'interrupted'), 'interrupted');
    await expectRefusal(await finish(on.jobs, receipt.create('x', { scope: 'acme' })), 'not_found');
  });

  test.each(['failed', 'cancelled'])('a %s job needs `force`, and keeps its state', async state => {
    await on.jobs.submit(receipt.create('x', { id: 'a' }));
    await (state === 'failed' ? end(on.jobs, 'a', state) : on.jobs.cancel('a'));

    expect(await on.jobs.runAgain('a', toB)).toEqual({ answer: 'not_succeeded' });
    expect(await on.jobs.runAgain('a', { ...toB, force: true })).toMatchObject({
      copy: { state: 'queued', lastError: null, cancelRequestedAt: null },
    });
    expect(await details('a')).toMatchObject({ state });
    expect(await audited()).toMatchObject([{ details: { force: true } }]);
  });

  test('a receipt is not copied while its charge has failed, is being retried, or was deleted after failing', async () => {
    const charge = receipt.create('x', { id: 'charge' });
    await on.jobs.submit([charge, receipt.create('x', { id: 'a', after: [charge] })]);

    await end(on.jobs, 'charge', 'failed');
    await expectRefusal('a', 'parents_not_succeeded');
    await on.jobs.resurrect('charge', { children: false });
    await expectRefusal('a', 'parents_not_succeeded');
    await end(on.jobs, 'charge', 'failed');
    expect(await on.jobs.scope('').purge({ ids: ['charge'] }, { limit: 1 })).toMatchObject({ affected: 1 });
    await expectRefusal('a', 'parents_not_succeeded');
  });

  test('a job of a schedule is refused', async () => {
    await on.jobs.recurring.upsert('nightly', { cron: '0 3 * * *', job: receipt.create('x') });
    const { id } = (await on.jobs.recurring.runNow('nightly'))!;
    await on.jobs.recurring.remove('nightly');
    await end(on.jobs, id);

    await expectRefusal(id, 'recurring');
  });

  test.each([
    { dedupe: { key: 'k' } },
    { dedupe: { key: 'k', while: 'waiting' as const } },
    { dedupe: { key: 'k', replace: true } },
  ])('with %j, the copy needs the key, holds it, and is never merged away', async options => {
    const id = await finish(on.jobs, receipt.create('old', options));
    const { job } = await on.jobs.submit(receipt.create('new', options));

    expect(await on.jobs.runAgain(id, toB)).toMatchObject({ answer: 'key_held', holder: { id: job.id } });
    expect(await audited()).toEqual([]);

    await end(on.jobs, job.id);
    expect(await on.jobs.runAgain(id, toB)).toMatchObject({ answer: 'queued' });
    await on.jobs.submit(receipt.create('newest', options));
    expect((await on.jobs.admin.list({ states: ['queued'] })).jobs).toMatchObject([{ id: 'b' }]);
    expect(await on.jobs.runAgain(id, toB)).toMatchObject({ answer: 'already_copied' });
  });

  test.each([
    ["the definition's", {}, 10],
    ['its own', { retry: { lifetime: '2h' } }, 2],
    ["a delayed job's", { notBefore: at(5) }, 10],
    ["a rescheduled job's", { notBefore: at(90) }, 10],
  ] as const)('%s retry lifetime begins anew', async (_, options, hours) => {
    await on.jobs.submit(receipt.create('x', { id: 'a', ...options }));
    on.clock.advance(50 * hour);
    await on.jobs.reschedule('a', at(50));
    await end(on.jobs, 'a');

    await on.jobs.runAgain('a', toB);

    expect(await details('b')).toMatchObject({ retryUntil: at(50 + hours) });
  });

  test('the copy joins the end of its ordered key, even if the clock is behind', async () => {
    const entry = defineJob<null>()({ name: 'entry', limit: { key: () => 'account:1', ordered: true } });
    const order: string[] = [];
    const handlers = [on.jobs.handler(entry, ({ id }) => void order.push(id))];
    const kit = testJobs(on.jobs);
    await on.jobs.submit(entry.create(null, { id: 'a' }));
    await kit.drain({ handlers });
    kit.clock.set(at(2));
    await on.jobs.submit(entry.create(null, { id: 'next' }));

    kit.clock.set(at(1));
    await on.jobs.runAgain('a', toB);
    kit.clock.set(at(2));
    await kit.drain({ handlers });

    expect(order).toEqual(['a', 'next', 'b']);
  });

  test("a child's copy reads its parent's result, and no other job of the graph runs again", async () => {
    const price = defineJob<null, number>()({ name: 'price', result: true });
    const seen: unknown[] = [];
    const handlers = [
      on.jobs.handler(price, () => 42),
      on.jobs.handler(receipt, async job => void seen.push(await job.resultOf(price, job.payload))),
    ];
    const parent = price.create(null);
    const child = receipt.create(parent.id, { after: [parent] });
    await on.jobs.submit([parent, child, receipt.create(parent.id, { after: [child] })]);
    const kit = testJobs(on.jobs);
    await kit.drain({ handlers });

    await on.jobs.runAgain(child.id, toB);

    expect(await kit.drain({ handlers })).toMatchObject({ succeeded: 1 });
    expect(seen).toEqual([42, 42, 42]);
  });

  test('a copy that fails gets its own failure job, and the copy of that has its `failure`', async () => {
    const alert = defineJob<null>()({ name: 'alert', limit: { key: () => 'pager', concurrency: 1 } });
    const charge = defineJob<null>()({ name: 'charge', onFailure: alert });
    const alerts: Array<{ id: string; of: string | undefined }> = [];
    const handlers = [
      on.jobs.handler(charge, () => Promise.reject(new PermanentError("'declined'?"))),
      on.jobs.handler(alert, ({ id, failure }) => void alerts.push({ id, of: failure?.id })),
    ];
    const kit = testJobs(on.jobs);
    await on.jobs.submit(charge.create(null, { id: 'a' }));
    await kit.drain({ handlers });

    await on.jobs.runAgain('a', { ...toB, force: true });
    await kit.drain({ handlers });
    await on.jobs.runAgain(alerts[1]!.id, { copyId: 'c' });
    await kit.drain({ handlers });

    expect(alerts.map(({ of }) => of)).toEqual(['a', 'b', 'b']);
    expect(await details('c')).toMatchObject({ limitKey: 'pager' });
  });

  test('`job.once()` repeats its effect only if the key has the id of the job', async () => {
    const effects: string[] = [];
    const handler = on.jobs.handler(receipt, async job => {
      for (const key of ['order-1', job.id]) await job.once(key, { ttl: '1d' }, async () => effects.push(key));
    });
    const kit = testJobs(on.jobs);
    await on.jobs.submit(receipt.create('x', { id: 'a' }));
    await kit.drain({ handlers: [handler] });

    await on.jobs.runAgain('a', toB);
    await kit.drain({ handlers: [handler] });

    expect(effects).toEqual(['order-1', 'a', 'b']);
  });

  test("a workflow repeats its steps and waits, but no member with a fixed id, and a member's copy joins no batch", async () => {
    const flow = defineWorkflow<null>()({ name: 'flow', steps: ['fan-out', 'all'], signals: { go: true } });
    const sent: string[] = [];
    const handlers = [
      on.jobs.handler(receipt, ({ payload }) => void sent.push(payload)),
      on.jobs.handler(flow, async job => {
        await job.waitForSignal('go', { timeout: '1d' });
        await job.transactionalStep('fan-out', em => {
          return job.stageBatch(em, 'all', [receipt.create('fixed', { id: 'fixed' }), receipt.create('generated')]);
        });
        return String((await job.waitForBatch('all', { timeout: '1h' })).succeeded);
      }),
    ];
    const kit = testJobs(on.jobs);
    await on.jobs.submit(flow.create(null, { id: 'a' }));
    await kit.drain({ handlers });
    await on.jobs.sendSignal('a', 'go');
    await kit.drain({ handlers });

    await on.jobs.runAgain('a', toB);
    expect(await kit.drain({ handlers })).toMatchObject({ succeeded: 0 });
    await on.jobs.sendSignal('b', 'go');
    await kit.drain({ handlers });

    expect(sent.sort()).toEqual(['fixed', 'generated', 'generated']);
    expect(await details('b')).toMatchObject({ resultRef: '2' });
    expect(await on.jobs.runAgain('fixed')).toMatchObject({ answer: 'queued' });
    expect((await on.jobs.scope('').list({ batchOf: 'a' })).jobs).toHaveLength(2);
  });
}

describe('in memory', () => {
  const on = {} as { jobs: Jobs; clock: ManualClock };
  beforeEach(async () => {
    on.clock = new ManualClock();
    on.jobs = new MemoryJobs({ clock: on.clock }) as unknown as Jobs;
    await on.jobs.store.register(anExecutor({ id: 'executor-1' }));
  });

  defineShared(on);

  test.each([{ copyId: '' }, { copyId: null }, { copyId: 'a b' }, { force: 'no' }, { actor: 7 }, { id: 'b' }])(
    '%j is rejected',
    async options => {
      const [option] = Object.keys(options);
      await expect(on.jobs.runAgain('a', options as never)).rejects.toMatchObject({ code: 'INVALID_OPTION', option });
    },
  );
});

forEachDriver(driver => {
  const on = useJobs(driver);
  const execute = (statement: string) => on.orm.em.fork().execute(statement);
  beforeEach(async () => {
    testJobs(on.jobs).clock.restore();
    await execute('delete from durable_job_audit');
  });

  defineShared(on);

  test('no copy remains if its audit entry cannot be written', async () => {
    await finish(on.jobs);
    await execute('alter table durable_job_audit rename column details to other');
    const call = on.jobs
      .runAgain('a', toB)
      .finally(() => execute('alter table durable_job_audit rename column other to details'));

    await expect(call).rejects.toThrow();
    expect(await on.jobs.get('b')).toBeNull();
  });

  test('an unreadable row is not copied without its metadata', async () => {
    await finish(on.jobs);
    await execute(`update durable_job set metadata = '{'`);

    await expect(on.jobs.runAgain('a')).rejects.toThrow('The stored metadata could not be read.');
  });

  test("it throws in the application's transaction", async () => {
    const call = on.orm.em.fork().transactional(() => on.jobs.runAgain('a'));

    await expect(call).rejects.toMatchObject({ code: 'AMBIENT_TRANSACTION' });
  });

  if (driver !== 'sqlite') {
    /** Calls `runAgain()` while a write is uncommitted, and commits when the call waits for it. */
    const during = async (write: (em: Parameters<Jobs['in']>[0]) => Promise<unknown>) => {
      const em = on.orm.em.fork();
      await em.begin();
      await write(em);
      const call = on.jobs.runAgain('a', { ...toB, force: true }).catch((error: unknown) => error);
      await untilBlocked(on.orm).finally(() => em.commit());
      return call;
    };

    test('a job that is being retried is not copied', async () => {
      await finish(on.jobs, undefined, 'failed');

      expect(await during(em => on.jobs.in(em).retry('a'))).toEqual({ answer: 'not_finished' });
    });

    test.each(['x', 'other'])('a job with the payload %j that takes the id meanwhile is no copy', async payload => {
      await finish(on.jobs);

      expect(await during(em => on.jobs.stage(em, receipt.create(payload, { id: 'b' })))).toMatchObject({
        option: 'copyId',
      });
      expect(await on.jobs.get('b', { payload: true })).not.toHaveProperty('copyOf');
    });
  }
});
