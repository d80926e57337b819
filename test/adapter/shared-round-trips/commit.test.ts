// The library's transactions commit only if their outcome is stored and nothing has refused them, however early COMMIT is sent.
import { describe, expect, test } from '@jest/globals';
import { AsyncLocalStorage } from 'node:async_hooks';
import { defineJob, JobIdentityConflictError } from '../../../src/index.ts';
import { aMessage } from '../../unit-of-work/world.ts';
import { Account, Application, declined, deposit, kinds, task } from './application.ts';

const app = new Application();
const outside = AsyncLocalStorage.snapshot();
const next = (payload = {}) => task.create(payload, { id: 'next' });

describe.each(kinds)('%s', kind => {
  test('commits without any statement of its own', async () => {
    expect(await app.run(kind, () => {})).toEqual({ isCommitted: true });
  });

  test('fails with the error of a deferred constraint, and stores nothing', async () => {
    const { isCommitted, error } = await app.run(kind, async em => {
      await em.execute('insert into deferred values (1), (1)');
      await app.jobs.stage(em, next());
      await deposit(em);
    });

    expect(isCommitted).toBe(false);
    expect(error).toMatchObject({ code: '23505', constraint: 'deferred_id' });
    expect(await app.balances()).toEqual({ a: 100 });
    expect(await app.jobStates()).not.toHaveProperty('next');
  });

  test('is rolled back if a subscriber that the callback registered refuses the commit', async () => {
    const ending = await app.run(kind, async em => {
      await deposit(em);
      em.getEventManager().registerSubscriber({ beforeTransactionCommit: () => Promise.reject(declined) });
    });

    expect(ending).toEqual({ isCommitted: false, error: declined });
    expect(await app.balances()).toEqual({ a: 100 });
  });

  test("is uncommitted in the ORM's `beforeTransactionCommit`, and committed in its `afterTransactionCommit`", async () => {
    const seen: unknown[] = [];
    let isWorking = false;
    const look = async () => void (isWorking && seen.push(await outside(() => app.balances())));
    const afterTransactionCommit = () => look().then(() => void (isWorking = false));
    await app.configure({ subscribers: [{ beforeTransactionCommit: look, afterTransactionCommit }] });

    await app.run(kind, em => deposit(em).then(() => (isWorking = true)));

    expect(seen).toEqual([{ a: 100 }, { a: 101 }]);
  });

  test('takes effect once if the reply to its commit is lost', async () => {
    const proxy = await app.proxy();
    let losses = 0;

    await app.run(kind, async em => {
      await deposit(em);
      proxy.onRequest = data => {
        if (/commit\b/i.test(data.toString())) proxy.losesCommitReply = () => losses === 0 && ++losses === 1;
      };
    });

    expect(losses).toBe(1);
    expect(await app.balances()).toEqual({ a: 101 });
    expect(await app.sql('select state from durable_job union all select state from durable_inbox_message')).toEqual([
      { state: kind === 'a message' ? 'processed' : 'succeeded' },
    ]);
  });
});

describe('a message', () => {
  test('commits its entities and its job, and a second delivery calls nothing', async () => {
    let calls = 0;
    const deliver = () => app.consume(({ em, stage }) => (calls++, deposit(em).then(() => stage(next()))));

    expect([(await deliver()).outcome, (await deliver()).outcome, calls]).toEqual([
      'processed',
      'already_processed',
      1,
    ]);
    expect(await app.balances()).toEqual({ a: 101 });
    expect(await app.jobStates()).toEqual({ next: 'queued' });
  });

  test('commits once if it is delivered eight times concurrently', async () => {
    const deliver = () => app.consume(({ em }) => em.execute('update account set balance = balance + 1'));

    const consumed = await Promise.all(Array.from({ length: 8 }, deliver));

    expect(consumed.filter(({ outcome }) => outcome === 'processed')).toHaveLength(1);
    expect(await app.balances()).toEqual({ a: 101 });
  });

  test('stores nothing if another delivery has taken its receipt', async () => {
    const { outcome } = await app.consume(async ({ em, stage, outbox }) => {
      await deposit(em);
      await stage(next());
      outbox.add(aMessage({ id: 'out' }));
      await app.sql("update durable_inbox_message set token = 'other'");
    });

    expect(outcome).toBe('lost');
    expect([await app.balances(), await app.jobStates()]).toEqual([{ a: 100 }, {}]);
    expect(await app.sql('select id from durable_outbox_message')).toEqual([]);
  });

  test('stores nothing if it has lost its receipt, and only the final flush writes', async () => {
    const { outcome } = await app.consume(async ({ em }) => {
      em.create(Account, { id: 'b', balance: 0 });
      await app.sql("update durable_inbox_message set token = 'other'");
    });

    expect([outcome, await app.balances()]).toEqual(['lost', { a: 100 }]);
  });

  test('commits with a job that is stored already, unless their payloads differ', async () => {
    const send = (id: string, payload: object) =>
      app.consume(({ em, stage }) => deposit(em).then(() => stage(next(payload))), { id });
    await send('first', {});

    expect(await send('same', {})).toMatchObject({ outcome: 'processed' });
    expect(await send('other', { a: 1 })).toMatchObject({ error: expect.any(JobIdentityConflictError) });
    expect(await app.balances()).toEqual({ a: 102 });
  });

  test.each(['durable_outbox_message', 'account'])(
    'stores nothing if it is aborted while its last write to `%s` is blocked',
    async table => {
      const controller = new AbortController();
      const unlock = await app.lock(`lock ${table} in share mode`);

      const consumed = app.consume(({ em, outbox }) => (outbox.add(aMessage({ id: 'out' })), deposit(em)), {
        signal: controller.signal,
      });
      await app.untilBlocked();
      controller.abort();
      await unlock();

      expect([(await consumed).outcome, await app.balances()]).toEqual(['aborted', { a: 100 }]);
    },
  );
});

describe('job.transactional()', () => {
  test.each([
    ['is rolled back by a cancel request', 'cancel_requested_at = 1', 'cancelled', 100],
    [
      'is rolled back if the job was recovered',
      "attempt_token = 'other', state = 'failed', finished_at = 1",
      'failed',
      100,
    ],
    ["commits although the job's row was rewritten", "changed_by = 'operator'", 'succeeded', 101],
  ])('%s', async (_, change, state, balance) => {
    await app.run('job.transactional()', em => deposit(em).then(() => app.sql(`update durable_job set ${change}`)));

    expect([await app.jobStates(), await app.balances()]).toEqual([{ it: state }, { a: balance }]);
  });

  test('releases a job that came to depend on it meanwhile', async () => {
    const dependent = defineJob<object>()({ name: 'dependent' });
    const submit = () => app.jobs.submit(dependent.create({}, { id: 'next', after: [task.create({}, { id: 'it' })] }));

    await app.run('job.transactional()', em => deposit(em).then(() => outside(submit)));
    await app.jobs.executor({ handlers: [app.jobs.handler(dependent, () => {})] }).runUntilIdle();

    expect([await app.jobStates(), await app.balances()]).toEqual([{ it: 'succeeded', next: 'succeeded' }, { a: 101 }]);
  });
});
