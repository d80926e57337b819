import { beforeEach, describe, expect, test } from '@jest/globals';
import { scopeHash } from '../../src/core/job/option-checks.ts';
import { maxUnreadSignals } from '../../src/core/job/steps.ts';
import { defineWorkflow, PermanentError } from '../../src/index.ts';
import { latch } from '../executor/support/latch.ts';
import { countLockWaits, untilBlocked } from '../support/lock-waits.ts';
import { isMysql } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { aDay, fail, flow, given, hour, ignore, member } from '../features/steps/flow.ts';
import { forEachDatabase, type Em, type StepWorld } from '../features/steps/support.ts';
import { refusedAnswer } from '../support/refused-signal.ts';

const daily = { cron: '0 9 * * *', job: member.create(1) };

// The servers' default is REPEATABLE READ: a plain read doesn't see what was committed after the transaction's first.
forEachDatabase(defineTests, {}, [], isMysql);

function defineTests(world: StepWorld): void {
  /** Runs `work` in a transaction whose snapshot is older than `change`. */
  async function after<T>(change: () => Promise<unknown>, work: (em: Em) => Promise<T>): Promise<T> {
    const em = world.orm.em.fork();
    await em.begin();
    try {
      await em.execute('select 1 from note');
      await change();
      const result = await work(em);
      await em.commit();
      return result;
    } catch (error) {
      await em.rollback();
      throw error;
    }
  }

  const send = (em: Em, name: 'go' | `go:${number}` = 'go') =>
    world.jobs.in(em).signal(flow, 'j', name, 'ours').catch(refusedAnswer);
  const isJobLocked = async () => {
    const lock = `select 1 from durable_job where scope_hash = ? and id = 'j' for update skip locked`;
    return (await world.orm.em.fork().execute(lock, [scopeHash('')])).length === 0;
  };

  describe('a signal', () => {
    let received: unknown[];
    beforeEach(() => void (received = []));
    const aWaiter = () => {
      return given(world, async job => {
        received.push((await job.waitForSignal('go', aDay))?.value ?? null);
        await job.sleep('nap', '1h');
      });
    };

    test('reaches a job that was submitted after the snapshot', async () => {
      let handler!: Awaited<ReturnType<typeof aWaiter>>;

      expect(await after(async () => (handler = await aWaiter()), send)).toBe('sent');

      await world.drain(handler);
      expect(received).toEqual(['ours']);
    });

    test.each(['before', 'after'])(
      'wakes a job that was submitted %s the snapshot, and has suspended since',
      async when => {
        let handler = when === 'before' ? await aWaiter() : undefined;

        expect(await after(async () => world.drain((handler ??= await aWaiter())), send)).toBe('sent');

        await world.drain(handler!);
        expect(received).toEqual(['ours']);
      },
    );

    test('is refused if its wait has timed out since, and leaves the job asleep', async () => {
      const handler = await aWaiter();
      await world.drain(handler);
      const timeOut = () => (world.clock.advance(24 * hour), world.drain(handler));

      expect(await after(timeOut, send)).toBe('timed_out');

      await world.drain(handler);
      expect(received).toEqual([null]);
    });

    test.each(['waits', 'has not started'])('is refused if another was sent since to a job that %s', async state => {
      const handler = await aWaiter();
      if (state === 'waits') await world.drain(handler);

      expect(await after(() => world.jobs.signal(flow, 'j', 'go', 'theirs'), send)).toBe('already_sent');

      await world.drain(handler);
      expect(received).toEqual(['theirs']);
    });

    test.each(['waits', 'has not started'])('is refused if a job that %s was cancelled since', async state => {
      const handler = await aWaiter();
      if (state === 'waits') await world.drain(handler);

      expect(await after(() => world.jobs.cancel('j'), send)).toBe('finished');
    });

    test('reaches a job that was deleted and submitted again since', async () => {
      const handler = await aWaiter();
      const replace = async () => {
        await world.jobs.cancel('j');
        await world.jobs.scope('').purge({ states: ['cancelled'] }, { limit: 'all' });
        await aWaiter();
      };

      expect(await after(replace, send)).toBe('sent');

      await world.drain(handler);
      expect(received).toEqual(['ours']);
    });

    test('reaches a cancelled job that was resurrected since, with its signal to be redone', async () => {
      const handler = await aWaiter();
      await world.jobs.signal(flow, 'j', 'go', 'theirs');
      await world.jobs.cancel('j');

      expect(await after(() => world.jobs.resurrect('j', { redo: ['go'] }), send)).toBe('sent');

      await world.drain(handler);
      expect(received).toEqual(['ours']);
    });

    test('is accepted if the job has read its unread signals since', async () => {
      await aWaiter();
      await world.jobs.signal(flow, 'j', 'go:0');
      const execute = (statement: string) => world.orm.em.fork().execute(statement);
      const numbers = Array.from({ length: maxUnreadSignals - 1 }, (_, n) => `select ${n + 1} as n`).join(
        ' union all ',
      );
      await execute(`
          insert into durable_job_step (scope_hash, job_id, job_created_at, name, kind, state, value, total, created_at, updated_at)
          select scope_hash, job_id, job_created_at, concat('go:', n), kind, state, value, total, created_at, updated_at
          from durable_job_step, (${numbers}) as numbers
        `);

      await expect(after(async () => {}, send)).rejects.toThrow('unread signals');
      // A job that had read them all would be at the limit of steps.
      const readOne = () => execute(`update durable_job_step set state = 'done' where name = 'go:0'`);
      expect(await after(readOne, send)).toBe('sent');
    });

    // A transactional step locks its job last, and would deadlock with the sender over a row of the application.
    test('does not lock a job that is not waiting for it, even if it is a repetition', async () => {
      await aWaiter();
      const sendAndLook = async (em: Em) => [await send(em), await isJobLocked()];
      const sendAnother = async (em: Em) => [await send(em, 'go:1'), await isJobLocked()];

      expect(await after(async () => {}, sendAndLook)).toEqual(['sent', false]);
      expect(await after(async () => {}, sendAndLook)).toEqual(['already_sent', false]);
      expect(await after(() => world.jobs.signal(flow, 'j', 'go:1', 'ours'), sendAnother)).toEqual([
        'already_sent',
        false,
      ]);
    });

    test('waits for the job before it locks a wait that has begun since, as a timeout does', async () => {
      const handler = await aWaiter();
      const rival = world.orm.em.fork();
      const lock = (table: string, id: string, wait = '') => {
        return rival.execute(`select 1 from ${table} where scope_hash = ? and ${id} = 'j' for update ${wait}`, [
          scopeHash(''),
        ]);
      };
      const change = async () => {
        await world.drain(handler);
        await rival.begin();
        await lock('durable_job', 'id');
      };

      const sent = after(change, send);
      await until(async () => (await countLockWaits(world.orm)) > 0);
      const unlocked = await lock('durable_job_step', 'job_id', 'skip locked').finally(() => rival.rollback());

      expect([await sent, unlocked.length]).toEqual(['sent', 1]);
    });

    describe('that repeats', () => {
      const cart = defineWorkflow<null>()({ name: 'cart', signals: { item: true }, repeatedSignals: ['item'] });
      const handler = () =>
        world.jobs.handler(cart, async job => void (await job.waitForSignal('item', { timeout: '1h' })));
      const lockJob = `select 1 from durable_job where scope_hash = '${scopeHash('')}' and id = 'j' for update`;

      // A sender that has lost its round's insert holds that round, and needs the job next.
      test.each([
        ['a sender', () => world.jobs.signal(cart, 'j', 'item', 1)],
        ['a timeout', () => (world.clock.advance(2 * hour), world.drain(handler()))],
      ])('leaves the job unlocked while %s waits for the round', async (_, write) => {
        await world.jobs.submit(cart.create(null, { id: 'j' }));
        await world.drain(handler());
        const rival = world.orm.em.fork();
        await rival.begin();
        await rival.execute(`select 1 from durable_job_step where name = 'item' for update`);

        const written = write();
        await untilBlocked(world.orm);
        const unlocked = await rival.execute(`${lockJob} skip locked`).finally(() => rival.rollback());
        await written;

        expect(unlocked).toHaveLength(1);
      });

      test("doesn't lock a job that isn't waiting, which may signal the sender's own job", async () => {
        await world.jobs.submit(cart.create(null, { id: 'j' }));

        const unlocked = await world.orm.em.fork().transactional(async em => {
          await world.jobs.in(em).signal(cart, 'j', 'item', 1);
          return world.orm.em.fork({ disableContextResolution: true }).execute(`${lockJob} skip locked`);
        });

        expect(unlocked).toHaveLength(1);
      });
    });

    test('that repeats locks none of the rounds that were sent since', async () => {
      const cart = defineWorkflow<null>()({ name: 'cart', signals: { item: true }, repeatedSignals: ['item'] });
      const unlocked = `select name from durable_job_step order by name for update skip locked`;
      await world.jobs.submit(cart.create(null, { id: 'j' }));
      const change = async () => {
        for (const value of [1, 2, 3]) await world.jobs.signal(cart, 'j', 'item', value);
      };

      const names = await after(change, async em => {
        for (const value of [4, 5]) await world.jobs.in(em).signal(cart, 'j', 'item', value);
        return world.orm.em.fork().execute(unlocked);
      });

      expect(names.map(({ name }) => name)).toEqual(['item', 'item:2', 'item:3']);
      expect((await world.jobs.steps('j', { payload: true })).map(({ valueText }) => valueText).join()).toBe(
        '1,2,3,4,5',
      );
    });

    test('reaches a job that begins its wait before the commit', async () => {
      const handler = await aWaiter();
      const em = world.orm.em.fork();
      await em.begin();
      await send(em);

      const drained = world.drain(handler);
      await until(async () => (await countLockWaits(world.orm)) > 0);
      await em.commit();
      await drained;

      expect(received).toEqual(['ours']);
    });
  });

  test('`redo` forgets a step that was stored after the snapshot', async () => {
    const handler = await given(world, async job => {
      await job.step('a', ignore);
      await job.step('b', ignore);
      fail(new PermanentError('no'));
    });
    await world.jobs.signal(flow, 'j', 'go');

    await after(
      () => world.drain(handler),
      em => world.jobs.in(em).resurrect('j', { redo: ['b', 'go'] }),
    );

    expect([await world.stateOf('j'), await world.history('j')]).toEqual(['queued', ['a done']]);
  });

  test('cancelling the last member wakes an owner whose batch is newer than the snapshot', async () => {
    const later = member.create(1, { id: 'm', notBefore: new Date('2040-01-01') });
    await world.jobs.submit(later);
    const handler = await given(world, async job => {
      await job.transactionalStep('a', em => job.stageBatch(em, 'batch', [later]).then(ignore));
      await job.waitForBatch('batch', aDay);
    });

    await after(
      () => world.drain(handler),
      em => world.jobs.in(em).cancel('m'),
    );

    await world.drain(handler);
    expect(await world.stateOf('j')).toBe('succeeded');
  });

  test.each([
    ['lost its job', `attempt_token = 'of another attempt'`],
    ['was cancelled', 'cancel_requested_at = 1'],
  ])('a transactional step rolls back if its attempt %s after the snapshot', async (_, change) => {
    const [read, changed] = [latch(), latch()];
    const handler = await given(world, job => {
      return job.transactionalStep('a', async em => {
        await em.execute('select 1 from durable_job');
        await em.execute(`insert into note (id, text) values ('n', '')`);
        read.open();
        await changed.opened;
      });
    });

    const drained = world.drain(handler);
    await read.opened;
    await world.orm.em.fork().execute(`update durable_job set ${change}`);
    changed.open();
    await drained;

    expect([await world.notes(), await world.history('j')]).toEqual([[], []]);
  });

  describe('a recurring job that was created after the snapshot', () => {
    beforeEach(() => world.jobs.recurring.replaceAll({}).then(ignore));
    const create = () => world.jobs.recurring.upsert('r', daily);

    test('is removed', async () => {
      expect(await after(create, em => world.jobs.in(em).recurring.remove('r'))).toBe(true);
      expect(await world.jobs.recurring.get('r')).toBeNull();
    });

    test.each([
      ['0 9 * * *', 48, 0],
      ['0 10 * * *', 0, 1],
      ['0 10 * * *', 48, 0],
    ])('is updated to %s after %i hours, which moves its next occurrence by %i hours', async (cron, passed, hours) => {
      const next = async () => (await world.jobs.recurring.get('r'))!.nextFireAt!.getTime();
      let before = 0;

      await after(
        async () => (await create(), (before = await next()), world.clock.advance(passed * hour)),
        em => world.jobs.in(em).recurring.upsert('r', { ...daily, cron }),
      );

      expect((await next()) - before).toBe(hours * hour);
    });
  });
}
