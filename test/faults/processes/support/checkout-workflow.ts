import { defineWorkflow, StepFailedError, type Jobs } from '../../../../src/index.ts';
import type { TestOrm } from '../../../support/orm.ts';
import { append, Trail } from '../../../support/trail.entity.ts';
import { until } from '../../../support/until.ts';

export const checkout = defineWorkflow<null>()({
  name: 'checkout',
  retry: { base: 10, cap: 10 },
  steps: ['open', 'lines', 'charge', 'reserve', 'ship', 'refund'],
});

/** The entities that one checkout leaves. */
export const everyTrail = { order: 'open page-1 page-2 close', payment: 'charge refund', stock: 'reserve' };

/** A parallel saga that compensates. Each step changes an entity, and calls `at` before the library flushes it. */
export function checkoutHandler(jobs: Jobs, at: (place: string) => unknown) {
  return jobs.handler(checkout, async job => {
    const change = async (row: keyof typeof everyTrail, entry: string) => {
      await append(job.em, row, entry);
      await at(entry);
    };
    // The charge has an unflushed change while its sibling commits.
    let [isCharging, isReserved] = [false, false];
    const charge = async () => {
      await append(job.em, 'payment', 'charge');
      isCharging = true;
      await until(() => isReserved);
      await at('charge');
    };
    const reserve = async () => {
      await until(() => isCharging);
      await change('stock', 'reserve');
    };
    const ship = async () => {
      await change('stock', 'ship');
      throw new Error('no carrier');
    };
    const once = { maxAttempts: 1 };

    await job.step('open', () => change('order', 'open'));
    await job.iterate('lines', 1, async (_, page) => {
      await change('order', `page-${page}`);
      return page < 2 ? page + 1 : null;
    });
    try {
      await job.parallel([
        () => job.step('charge', charge, once),
        () => job.step('reserve', reserve, once).then(() => (isReserved = true)),
      ]);
      await job.step('ship', ship, once);
    } catch (error) {
      if (!(error instanceof StepFailedError)) throw error;
      await job.transactionalStep('refund', () => change('payment', 'refund'));
    }
    await job.transactional(() => change('order', 'close'));
  });
}

export async function trailsIn(orm: TestOrm): Promise<Record<string, string>> {
  return Object.fromEntries((await orm.em.fork().findAll(Trail)).map(({ id, entries }) => [id, entries]));
}
