import * as library from '../../../../src/index.ts';
import { append } from '../../../support/trail.entity.ts';
import { book, record } from './ledger.ts';
import { chance, type Features, type Shop } from './shop.ts';

/** A restart of the database can use up attempts of a healthy step, so it gets as many as a job has by default. */
const healthy = { maxAttempts: 10 };

export function workflows({ jobs, fork, work }: Shop): Features {
  const { defineWorkflow, StepFailedError } = library;
  const checkout = defineWorkflow<{ isSoldOut: boolean }>()({
    name: 'checkout',
    steps: ['open', 'book', 'lines', 'charge', 'receipt', 'reserve', 'refund'],
  });

  const handler = jobs.handler(checkout, async job => {
    const { isSoldOut } = job.payload;
    // The change stays unflushed for a moment, in which a kill can strike or the other branch can commit.
    const change = async (row: string, entry: string) => {
      await append(job.em, `${job.id}/${row}`, entry);
      job.log(entry);
      await work(`${job.id}/${row}/${entry}`);
      if (chance(0.05)) throw new Error('a planned failure');
    };
    const pay = async () => {
      await job.step('charge', () => change('payment', 'charge'), healthy);
      await job.transactionalStep('receipt', em => append(em, `${job.id}/payment`, 'receipt'), healthy);
    };
    const reserve = async () => {
      await change('stock', 'reserve');
      if (isSoldOut) throw new Error('a planned failure');
    };

    await job.step('open', () => change('order', 'open'));
    await job.transactionalStep('book', em => append(em, `${job.id}/order`, 'book'));
    await job.iterate('lines', 1, async (em, page) => {
      await append(em, `${job.id}/order`, `page-${page}`);
      return page < 2 ? page + 1 : null;
    });
    try {
      await job.parallel([pay, () => job.step('reserve', reserve, isSoldOut ? { maxAttempts: 2 } : healthy)]);
    } catch (error) {
      if (!(error instanceof StepFailedError)) throw error;
      await job.step('refund', () => change('payment', 'refund'));
    }
    await job.transactional(async em => {
      await append(em, `${job.id}/order`, 'close');
      await book(em, kindOf(isSoldOut), job.id);
    });
  });

  return {
    handlers: [handler],
    schedule: async () => {},
    serve: async request => {
      if (!chance(0.25)) return;

      const [id, isSoldOut] = [`checkout:${request}`, chance(0.5)];
      await fork().transactional(async em => {
        await record(em, 'expected', [kindOf(isSoldOut), id]);
        await jobs.stage(em, checkout.create({ isSoldOut }, { id, subject: `order:${request}` }));
      });
    },
    operate: async () => {},
  };
}

function kindOf(isSoldOut: boolean): string {
  return isSoldOut ? 'checkout.refunded' : 'checkout';
}
