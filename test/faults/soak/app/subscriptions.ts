import * as library from '../../../../src/index.ts';
import { book, record, type Effect } from './ledger.ts';
import { chance, oneOf, randomAmount, requeue, type Shop } from './shop.ts';

const rounds = 6;

/**
 * Workflows that either read six values of a repeated signal, or are cancelled at some moment. A value is expected under
 * its position, so one that is lost, repeated or out of order books the wrong amount.
 */
export function subscriptions({ jobs, work }: Shop) {
  const { defineJob, defineWorkflow } = library;
  const close = defineJob<object>()({ name: 'subscription.close', ...requeue });
  const meter = defineJob<{ id: string; round: number }>()({ name: 'subscription.meter', ...requeue });
  const cancel = defineJob<{ id: string }>()({ name: 'subscription.cancel', ...requeue });
  const subscription = defineWorkflow<object>()({
    name: 'subscription',
    steps: ['open', 'bill'],
    signals: { usage: true },
    repeatedSignals: ['usage'],
    onCancel: close,
  });

  const handlers = [
    jobs.handler(subscription, async job => {
      await job.step('open', () => work(job.id));
      for (let round = 1; round <= rounds; round++) {
        const usage = await job.waitForSignal('usage', { timeout: '1d' });
        await job.transactionalStep(`bill:${round}`, em =>
          book(em, 'usage', `${job.id}:${round}`, Number(usage?.value)),
        );
      }
    }),
    // Two values in one transaction, so that the second arrives before its wait.
    jobs.handler(meter, job =>
      job.transactional(async em => {
        const { id, round } = job.payload;
        for (const each of [round, round + 1]) {
          const effect: Effect = ['usage', `${id}:${each}`, randomAmount()];
          await record(em, 'expected', effect);
          await jobs.in(em).signal(subscription, id, 'usage', effect[2]);
        }
        if (round + 2 <= rounds) await jobs.stage(em, meter.create({ id, round: round + 2 }));
        if (chance(0.1)) throw new Error('a planned failure');
      }),
    ),
    jobs.handler(cancel, job =>
      job.transactional(async em => {
        const { id } = job.payload;
        const answer = await jobs.in(em).cancel(id);
        const { attemptCount } = (await jobs.in(em).get(id))!;

        await record(em, attemptCount > 0 ? 'expected' : 'cancelled', [close.name, id]);
        await record(em, 'observed', [`subscription.${answer}`, id]);
        if (chance(0.1)) throw new Error('a planned failure');
      }),
    ),
    jobs.handler(close, job => job.transactional(em => book(em, job.name, job.failure!.id))),
  ];

  const burst = async (request: string) => {
    const [metered, ...cancelled] = [0, 1, 2].map(index => `subscription:${request}:${index}`) as [string, ...string[]];

    await jobs.submit([
      subscription.create({}, { id: metered }),
      meter.create({ id: metered, round: 1 }),
      ...cancelled.flatMap(id => [
        subscription.create({}, { id, notBefore: new Date(Date.now() + oneOf([0, 0, 1000])) }),
        cancel.create({ id }, { delay: oneOf([0, 2000]) }),
      ]),
    ]);
  };

  return { handlers, burst };
}
