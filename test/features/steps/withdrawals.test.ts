import { expect, test } from '@jest/globals';
import { defineJob, defineWorkflow, PermanentError, StepFailedError, type JobOf } from '../../../src/index.ts';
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

function catching(compensate: (job: Booking, error: StepFailedError) => Promise<unknown>) {
  return (job: Booking) =>
    reserve(job).catch(async (error: unknown) => {
      if (!(error instanceof StepFailedError)) throw error;
      await compensate(job, error);
    });
}

function refundingAndThrowing(errorFor: (error: StepFailedError) => Error) {
  return catching(async (job, error) => {
    await job.step('refund', () => {});
    throw errorFor(error);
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

  test.each<[string, number, (job: Booking) => Promise<unknown>]>([
    ['has not caught the error of a step', 1, reserve],
    ['has thrown without a failed step', 1, async () => refuse()],
    ['has only rethrown the error of a step', 1, catching((_, error) => Promise.reject(error))],
    ['has failed to compensate', 1, catching(job => job.step('refund', refuse))],
    [
      'has used up the attempts of its compensation',
      1,
      catching(job => job.step('refund', refuse, { maxAttempts: 1 })),
    ],
    ['has compensated and given up', 0, refundingAndThrowing(() => new PermanentError('refunded'))],
    ['has compensated and rethrown', 0, refundingAndThrowing(error => error)],
    ['has compensated and thrown a plain error', 0, refundingAndThrowing(() => new Error('refunded'))],
  ])('a failed workflow that %s gets %i cancel jobs', async (_, expected, handler) => {
    await world.jobs.submit(book.create(null, { id: 'j' }));
    await world.drain(world.jobs.handler(book, async job => void (await handler(job))));
    expect(await world.stateOf('j')).toBe('failed');

    expect([await world.jobs.cancel('j'), await world.jobs.cancel('j')]).toEqual(['finished', 'finished']);

    expect([await world.stateOf('j'), await count('undo')]).toEqual(['cancelled', expected]);
  });

  test.each([
    ['is its cancel job too', undo],
    ['is another job', alert],
  ])('a cancelled workflow whose failure job %s is undone once', async (_, onFailure) => {
    const definition = defineWorkflow<null>()({ ...options, onFailure });
    await world.jobs.submit(definition.create(null, { id: 'j' }));
    await world.drain(world.jobs.handler(definition, refuse));

    await world.jobs.admin.cancelAll({ subject: 'order:1' }, all);

    expect(await world.stateOf('j')).toBe('cancelled');
    expect((await world.jobs.admin.list({ names: ['undo'] })).jobs).toMatchObject([{ state: 'queued' }]);
  });
});
