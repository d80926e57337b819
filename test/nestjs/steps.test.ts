import { expect, test } from '@jest/globals';
import type { EntityRepository } from '@mikro-orm/core';
import { Inject } from '@nestjs/common';
import { AsyncResource } from 'node:async_hooks';
import { defineJob, defineWorkflow, InvalidOptionError, Jobs, type JobOf } from '../../src/index.ts';
import { HandleJob, handlersOf } from '../../src/nestjs/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { latch } from '../executor/support/latch.ts';
import { until } from '../support/until.ts';
import { decorate, openShop, Payment } from './shop.ts';
import { refusedAnswer } from '../support/refused-signal.ts';

const shop = openShop();
const fulfil = defineWorkflow<null, unknown>()({
  name: 'order.fulfil',
  result: true,
  retry: false,
  steps: ['book', 'pages'],
  signals: { approved: true },
});

class Orders {
  /** The payment after whose flush the step throws. */
  failsAfter: string | null = null;
  readonly #payments: EntityRepository<Payment>;

  constructor(payments: EntityRepository<Payment>) {
    this.#payments = payments;
  }

  async fulfil(job: JobOf<typeof fulfil>): Promise<unknown> {
    await job.transactionalStep('book', () => this.#pay('book'));
    await job.iterate('pages', 1, async (_, page) => (page > 2 ? null : (await this.#pay(`page ${page}`), page + 1)));

    return job.waitForSignal('approved', { timeout: '1d' });
  }

  async #pay(id: string): Promise<void> {
    await this.#payments.getEntityManager().persist(this.#payments.create({ id })).flush();
    if (id === this.failsAfter) throw new Error('declined');
  }
}
Inject('PaymentRepository')(Orders, undefined, 0);
decorate(Orders, 'fulfil', HandleJob(fulfil));

test('a decorated method has the step methods, and an injected repository uses the transaction of each step', async () => {
  const repository = { provide: 'PaymentRepository', useValue: shop.orm.em.getRepository(Payment) };
  const module = await shop.compile({ providers: [Orders, repository] });
  const jobs = module.get(Jobs);
  const { job } = await jobs.submit(fulfil.create(null));
  const paymentsAfterRun = async (failsAfter: string | null) => {
    module.get(Orders).failsAfter = failsAfter;
    await jobs.retry(job.id);
    await testJobs(jobs).drain({ handlers: handlersOf(module) });
    return (await shop.orm.em.fork().find(Payment, {})).map(({ id }) => id).sort();
  };

  expect(await paymentsAfterRun('book')).toEqual([]);
  expect(await paymentsAfterRun('page 2')).toEqual(['book', 'page 1']);
  expect(await paymentsAfterRun(null)).toEqual(['book', 'page 1', 'page 2']);
  await jobs.signal(fulfil, job.id, 'approved', 'ann');
  await paymentsAfterRun(null);

  expect(await jobs.get(fulfil, job.id)).toMatchObject({ state: 'succeeded', result: { value: 'ann' } });
});

test('decorated methods receive a repeated signal, and compensate for a cancelled workflow', async () => {
  const refund = defineJob<null>()({ name: 'plan.refund' });
  const plan = defineWorkflow<null>()({
    name: 'plan',
    steps: ['book'],
    signals: { paid: true },
    repeatedSignals: ['paid'],
    onCancel: refund,
  });
  class Plans {
    async run(job: JobOf<typeof plan>): Promise<void> {
      for (let paid; (paid = await job.waitForSignal('paid', { timeout: '1d' }));) {
        const id = `plan ${paid.value as number}`;
        await job.transactionalStep(`book:${id}`, async em => void em.create(Payment, { id }));
      }
    }

    async refund(job: JobOf<typeof refund>): Promise<void> {
      await job.em.insert(Payment, { id: `plan refund of ${job.failure!.id}` });
    }
  }
  decorate(Plans, 'run', HandleJob(plan));
  decorate(Plans, 'refund', HandleJob(refund));
  const module = await shop.compile({ providers: [Plans] });
  const jobs = module.get(Jobs);
  const drain = () => testJobs(jobs).drain({ handlers: handlersOf(module), throwErrors: true });

  await jobs.submit(plan.create(null, { id: 'p' }));
  for (const month of [1, 2]) await jobs.signal(plan, 'p', 'paid', month);
  await drain();
  await jobs.cancel('p');
  await drain();

  const payments = await shop.orm.em.fork().find(Payment, { id: { $like: 'plan%' } });
  expect(payments.map(({ id }) => id).sort()).toEqual(['plan 1', 'plan 2', 'plan refund of p']);
});

test('a decorated cancel job waits for a running member, and sees the step that was interrupted', async () => {
  const undo = defineJob<null>()({ name: 'trip.undo' });
  const room = defineJob<null>()({ name: 'trip.room' });
  const trip = defineWorkflow<null>()({ name: 'trip', steps: ['stage', 'rooms', 'charge'], onCancel: undo });
  const [reserving, reserved, effects] = [latch(), latch(), [] as string[]];
  class Trips {
    async run(job: JobOf<typeof trip>): Promise<void> {
      await job.transactionalStep('stage', em => job.stageBatch(em, 'rooms', [room.create(null)]));
      await job.step('charge', async () => {
        await reserving.opened;
        await cancel();
        job.em.create(Payment, { id: 'trip' });
        return 'ch-1';
      });
    }

    async reserve(): Promise<void> {
      reserving.open();
      await reserved.opened;
      effects.push('reserved');
    }

    async undo(job: JobOf<typeof undo>): Promise<void> {
      const { state, valueText } = (await jobs.steps(job.failure!.id, { payload: true })).at(-1)!;
      effects.push(`undone ${state} ${valueText}`);
    }
  }
  decorate(Trips, 'run', HandleJob(trip));
  decorate(Trips, 'reserve', HandleJob(room));
  decorate(Trips, 'undo', HandleJob(undo));
  const module = await shop.compile({ providers: [Trips] });
  const jobs = module.get(Jobs);
  const cancel = AsyncResource.bind(() => jobs.cancelWorkflow('trip'));
  const executor = jobs.executor({ handlers: handlersOf(module), concurrency: 3, pollInterval: 20 });

  await jobs.submit(trip.create(null, { id: 'trip' }));
  await executor.start();
  try {
    const undos = async () => (await jobs.admin.list({ names: [undo.name], states: ['queued'] })).jobs;
    await until(async () => (await undos()).some(({ attemptCount }) => attemptCount > 0)).finally(reserved.open);
    await until(() => effects.length === 2);
  } finally {
    await executor.stop();
  }

  expect(effects).toEqual(['reserved', 'undone open "ch-1"']);
  expect(await shop.orm.em.fork().count(Payment, 'trip')).toBe(0);
});

test('a decorated method ends a repeated signal with `isLast`', async () => {
  const chat = defineWorkflow<null>()({
    name: 'chat',
    steps: ['nap'],
    signals: { text: true },
    repeatedSignals: ['text'],
  });
  const texts = new Set<unknown>();
  class Chats {
    async run(job: JobOf<typeof chat>): Promise<void> {
      for (let text; (text = await job.waitForSignal('text', { timeout: 0, isLast: true }));) texts.add(text.value);
      await job.sleep('nap', '1d');
    }
  }
  decorate(Chats, 'run', HandleJob(chat));
  const module = await shop.compile({ providers: [Chats] });
  const jobs = module.get(Jobs);

  await jobs.submit(chat.create(null, { id: 'c' }));
  await jobs.signal(chat, 'c', 'text', 'hello');
  await testJobs(jobs).drain({ handlers: handlersOf(module), throwErrors: true, replay: true });

  expect([await jobs.signal(chat, 'c', 'text', 'late').catch(refusedAnswer), ...texts]).toEqual(['timed_out', 'hello']);
  await jobs.cancel('c');
});

test('`transactional` is refused for a job with steps', () => {
  const decorator = () => HandleJob(fulfil, { transactional: true });

  expect(decorator).toThrow(InvalidOptionError);
  expect(decorator).toThrow('use `job.transactionalStep()`');
});
