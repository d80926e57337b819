import { expect, test } from '@jest/globals';
import { CreateRequestContext } from '@mikro-orm/decorators/legacy';
import { Jobs } from '../../src/index.ts';
import { HandleJob, handlersOf } from '../../src/nestjs/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { Log } from '../executor/support/log.ts';
import { charge, openShop, Payment } from './shop.ts';

const shop = openShop();

test.each(['Above', 'Below'])('@CreateRequestContext() on a transactional handler must flush (%s)', async name => {
  class Billing {
    readonly em = shop.orm.em;

    async handle(): Promise<void> {
      this.em.create(Payment, { id: 'unwritten' });
    }
  }
  const decorators = [CreateRequestContext(), HandleJob(charge, { transactional: true }) as MethodDecorator];
  const descriptor = Object.getOwnPropertyDescriptor(Billing.prototype, 'handle')!;
  if (name === 'Above') decorators.reverse();
  decorators.forEach(decorator => decorator(Billing.prototype, 'handle', descriptor));
  Object.defineProperty(Billing.prototype, 'handle', descriptor);
  const logger = new Log();
  const module = await shop.compile({ providers: [Billing] }, { logger });

  const { job } = await module.get(Jobs).submit(charge.create({ orderId: '1' }));
  await testJobs(module.get(Jobs)).drain({ handlers: handlersOf(module), throwErrors: false });

  expect(await module.get(Jobs).get(job.id)).toMatchObject({ state: 'failed' });
  expect(JSON.stringify(await module.get(Jobs).attempts(job.id))).toContain('unflushed changes to Payment');
});
