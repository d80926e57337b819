import { expect, test } from '@jest/globals';
import {
  defineJob,
  defineMessage,
  defineWorkflow,
  messageHandler,
  SignalRefusedError,
  transactionalBatch,
} from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { refusedAnswer } from '../../support/refused-signal.ts';

const order = defineWorkflow<null, unknown>()({ name: 'order', result: true, signals: { paid: true } });
const paid = defineMessage<{ orderId: string }>()({ name: 'payment.received', key: null });
const refund = defineJob<{ orderId: string }>()({ name: 'refund' });
const sender = defineWorkflow<null>()({ name: 'sender', steps: ['pay'] });

forEachDriver(driver => {
  const on = useJobs(driver);
  type Em = Parameters<typeof on.jobs.stage>[0];

  const runOrders = () => {
    const handler = on.jobs.handler(order, job => job.waitForSignal('paid', { timeout: 0 }));
    return testJobs(on.jobs).drain({ handlers: [handler] });
  };
  const aLateOrder = async () => {
    await on.jobs.submit(order.create(null, { id: 'late' }));
    await runOrders();
  };
  const pay = (em: Em, orderId: string) => on.jobs.in(em).signal(order, orderId, 'paid');
  const payOrRefund = async (em: Em, orderId: string) => {
    await pay(em, orderId).catch(async (error: unknown) => {
      if (!(error instanceof SignalRefusedError) || error.answer === 'not_found') throw error;
      await on.jobs.stage(em, refund.create({ orderId }, { id: 'refund' }));
    });
  };
  const consume = (orderId: string, handle: (em: Em, orderId: string) => Promise<unknown>) => {
    const handler = messageHandler(paid, async (unit, { payload }) => void (await handle(unit.em, payload.orderId)));
    return on.jobs.unitOfWork.consume(paid.create({ orderId }), 'shop', handler);
  };

  test('a message that comes before its workflow is retried, and a late one is a dead letter', async () => {
    await aLateOrder();

    expect(await consume('early', pay)).toMatchObject({ outcome: 'failed', error: { answer: 'not_found' } });
    expect(await consume('late', pay)).toMatchObject({ outcome: 'dead_lettered', error: { answer: 'timed_out' } });
  });

  test('a job retries an early signal, and holds its ordered key after a late one', async () => {
    const send = defineJob<string>()({ name: 'send', limit: { key: id => id, ordered: true } });
    await aLateOrder();
    await on.jobs.submit(['early', 'late'].map(id => send.create(id, { id: `send-${id}` })));

    const handler = on.jobs.handler(send, async job => void (await on.jobs.signal(order, job.payload, 'paid')));
    await testJobs(on.jobs).drain({ handlers: [handler] });

    expect(await on.jobs.get('send-early')).toMatchObject({ state: 'queued', failureCount: 1 });
    expect(await on.jobs.get('send-late')).toMatchObject({ state: 'interrupted', failureReason: 'permanent_error' });
  });

  test('a repeat with a new timestamp is no refusal, even after the workflow has ended', async () => {
    await on.jobs.submit(order.create(null, { id: 'o' }));
    await on.jobs.signal(order, 'o', 'paid', { at: 1 });
    await runOrders();

    expect(await on.jobs.signal(order, 'o', 'paid', { at: 2 })).toBe('already_sent');
  });

  test('a workflow that has run out of attempts keeps a signal for its retry, until it is cancelled', async () => {
    const onFailure = defineJob<null>()({ name: 'alert' });
    const signals = { paid: true, stop: true } as const;
    const failing = defineWorkflow<null>()({ name: 'failing', maxAttempts: 1, signals, onFailure });
    await on.jobs.submit(failing.create(null, { id: 'o' }));
    await testJobs(on.jobs).drain({ handlers: [on.jobs.handler(failing, () => Promise.reject(new Error('down')))] });

    expect(await on.jobs.signal(failing, 'o', 'stop')).toBe('sent');
    await on.jobs.cancel('o');
    expect(await on.jobs.signal(failing, 'o', 'paid').catch(refusedAnswer)).toBe('finished');
  });

  const inJob = async (handler: Parameters<typeof on.jobs.executor>[0]['handlers'][number]) => {
    await on.jobs.submit(sender.create(null));
    expect(await testJobs(on.jobs).drain({ handlers: [handler] })).toMatchObject({ succeeded: 1, failed: 0 });
  };

  test.each<[string, () => Promise<unknown>]>([
    ['a transaction', () => on.orm.em.fork().transactional(em => payOrRefund(em, 'late'))],
    ['a message handler', () => consume('late', payOrRefund)],
    [
      'a step',
      () => inJob(on.jobs.handler(sender, job => job.transactionalStep('pay', em => payOrRefund(em, 'late')))),
    ],
    [
      'a batch',
      async () => {
        const member = defineJob<string>()({ name: 'member' });
        await on.jobs.submit([member.create('late'), member.create('late')]);
        const handler = on.jobs.handler(
          member,
          transactionalBatch({ size: 2 }, async (em, batch) => {
            for (const { payload } of batch) await payOrRefund(em, payload);
          }),
        );
        expect(await testJobs(on.jobs).drain({ handlers: [handler] })).toMatchObject({ succeeded: 2, failed: 0 });
      },
    ],
  ])('%s can catch the error, and commit the refund of a late payment', async (_, run) => {
    await aLateOrder();

    await run();

    expect(await on.jobs.get('refund')).toMatchObject({ state: 'queued' });
  });

  test("a late signal that wasn't awaited fails the commit", async () => {
    await aLateOrder();

    await expect(on.orm.em.fork().transactional(async em => void pay(em, 'late'))).rejects.toThrow(SignalRefusedError);
  });
});
