import { expect, test } from '@jest/globals';
import { defineJob, defineWorkflow, PermanentError, StepFailedError, type JobOf } from '../../../src/index.ts';
import { latch } from '../../executor/support/latch.ts';
import { forEachStore, type Em } from './support.ts';

const all = { limit: 'all' } as const;
const subject = () => 'order:1';
const charge = defineJob<null>()({ name: 'charge', subject, maxAttempts: 1 });
const check = defineJob<null>()({ name: 'check', maxAttempts: 1 });
const undo = defineJob<null>()({ name: 'undo' });
const alert = defineJob<null>()({ name: 'alert' });
const options = { name: 'book', steps: ['reserve', 'refund'], subject, maxAttempts: 1, onCancel: undo } as const;
const book = defineWorkflow<null>()(options);

type Booking = JobOf<typeof book, Em>;

function refuse(): never {
  throw new PermanentError('refused');
}

const reserve = (job: Booking) => job.step('reserve', refuse, { maxAttempts: 1 });

function catching(compensate: (job: Booking) => Promise<unknown>) {
  return (job: Booking) =>
    reserve(job).catch(async (error: unknown) => {
      if (!(error instanceof StepFailedError)) throw error;
      await compensate(job);
    });
}

forEachStore(world => {
  const failAll = () => world.drain(world.jobs.handler(charge, refuse), world.jobs.handler(check, refuse));
  const count = async (name: string) => (await world.jobs.admin.counts({ names: [name] })).total;
  const cancels: Array<[string, () => Promise<unknown>]> = [
    ['cancel()', () => world.jobs.cancel('j')],
    ['cancelBySubject()', () => world.jobs.cancelBySubject('order:1')],
    ['cancelAll() of a subject', () => world.jobs.admin.cancelAll({ subject: 'order:1' }, all)],
    ['cancelAll() of ids', () => world.jobs.admin.cancelAll({ ids: ['j'] }, all)],
  ];

  test.each(cancels)('after %s, a bulk retry skips a job that had failed', async (_, cancel) => {
    await world.jobs.submit(charge.create(null, { id: 'j' }));
    await failAll();

    await cancel();

    expect(await world.jobs.deadLetters.resurrect({ includeInterrupted: true }, all)).toMatchObject({ affected: 0 });
    expect(await world.jobs.get('j')).toMatchObject({ state: 'cancelled', failureReason: 'permanent_error' });
  });

  test.each(cancels)("after %s, a child doesn't return with the parent that had failed", async (_, cancel) => {
    const parent = check.create(null, { id: 'parent' });
    await world.jobs.submit([parent, charge.create(null, { id: 'j', after: [parent] })]);
    await failAll();

    await cancel();
    await world.jobs.resurrect('parent', { children: true });

    expect([await world.stateOf('parent'), await world.stateOf('j')]).toEqual(['queued', 'cancelled']);
  });

  test('cancelBySubject() counts failed jobs apart, and each job once', async () => {
    await world.jobs.submit(charge.create(null));
    await failAll();
    await world.jobs.submit(charge.create(null));

    const results = await Promise.all([1, 2].map(() => world.jobs.cancelBySubject('order:1')));

    expect(results).toContainEqual({ cancelled: 1, requested: 0, withdrawn: 1 });
    expect(results).toContainEqual({ cancelled: 0, requested: 0, withdrawn: 0 });
  });

  test('cancelAll() of a queue keeps its dead letters, unless `states` names them', async () => {
    const { queue } = (await world.jobs.submit(charge.create(null, { id: 'j' }))).job;
    await failAll();

    const { admin } = world.jobs;
    expect(await admin.cancelAll({ queues: [queue] }, all)).toMatchObject({ affected: 0 });
    expect(await admin.cancelAll({ queues: [queue], states: ['failed'] }, all)).toMatchObject({ affected: 1 });
  });

  test.each<[string, (job: Booking) => Promise<unknown>]>([
    ['has not caught the error of a step', reserve],
    ['has gone on after an optional step', catching(async () => refuse())],
    ['has compensated and given up', catching(job => job.step('refund', () => {}).then(refuse))],
  ])('a failed workflow that %s gets one cancel job', async (_, handler) => {
    await world.jobs.submit(book.create(null, { id: 'j' }));
    await world.drain(world.jobs.handler(book, async job => void (await handler(job))));
    expect(await world.stateOf('j')).toBe('failed');

    expect([await world.jobs.cancel('j'), await world.jobs.cancel('j')]).toEqual(['finished', 'finished']);

    expect([await world.stateOf('j'), await count('undo')]).toEqual(['cancelled', 1]);
  });

  test.each([
    ['is its cancel job too', undo, 2],
    ['is another job', alert, 1],
  ])('a cancelled workflow whose failure job %s gets a cancel job, and keeps both', async (_, onFailure, expected) => {
    const definition = defineWorkflow<null>()({ ...options, onFailure });
    await world.jobs.submit(definition.create(null, { id: 'j' }));
    await world.drain(world.jobs.handler(definition, refuse));

    await world.jobs.admin.cancelAll({ subject: 'order:1' }, all);

    expect(await world.stateOf('j')).toBe('cancelled');
    expect(await count('undo')).toBe(expected);
    expect((await world.jobs.admin.counts({ states: ['queued'] })).total).toBe(2);
  });

  test.each(['itself', 'a request'])(
    'a cancel job starts after a running failure job if %s has cancelled',
    async by => {
      const definition = defineWorkflow<null>()({ ...options, onFailure: alert });
      const [began, refunded, effects] = [latch(), latch(), [] as string[]];
      const undoing = world.jobs.handler(undo, () => void effects.push('cancel job'));
      await world.jobs.submit(definition.create(null, { id: 'j' }));
      await world.drain(world.jobs.handler(definition, refuse));
      const executor = await world.start([
        world.jobs.handler(alert, async () => {
          if (by === 'itself') await world.jobs.cancel('j');
          began.open();
          await refunded.opened;
          effects.push('failure job');
        }),
      ]);
      await began.opened;
      if (by !== 'itself') await world.jobs.cancel('j');

      await world.drain(undoing).finally(refunded.open);
      await executor.stop();
      world.clock.advance(1000);
      await world.drain(undoing);

      expect(effects).toEqual(['failure job', 'cancel job']);
    },
  );

  test('a job that resurrects a workflow after cancelling it fails at once, and is told to only cancel', async () => {
    await world.jobs.submit([book.create(null, { id: 'j' }), alert.create(null, { id: 'caller' })]);
    await world.drain(world.jobs.handler(book, refuse));

    await world.drain(
      world.jobs.handler(alert, async () => {
        await world.jobs.cancel('j');
        await world.jobs.resurrect('j');
      }),
    );

    expect(await world.jobs.get('caller', { payload: true })).toMatchObject({
      failureReason: 'permanent_error',
      lastError: expect.stringContaining('call only `cancel()`'),
    });
  });

  test('a retry unblocks an ordered key although a duplicate waits behind the failed job', async () => {
    const sync = defineJob<null>()({ name: 'sync', maxAttempts: 1, limit: { key: () => 'account', ordered: true } });
    const [dedupe, ran] = [{ key: 'k' }, [] as string[]];
    await world.jobs.submit(sync.create(null, { id: 'a', dedupe }));
    await world.drain(world.jobs.handler(sync, () => Promise.reject(new Error('503'))));
    await world.jobs.submit([sync.create(null, { id: 'b', dedupe }), sync.create(null, { id: 'c' })]);

    expect(await world.jobs.resurrect('a')).toBe('queued');
    await world.drain(world.jobs.handler(sync, job => void ran.push(job.id)));

    expect(ran).toEqual(['a', 'b', 'c']);
  });
});
