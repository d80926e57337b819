import { expect, test } from '@jest/globals';
import { RequestContext } from '@mikro-orm/core';
import { jobEntities } from '../../src/entities/index.ts';
import { createOrm, dropOrm } from '../support/orm.ts';

test("a broker's messages don't inherit the tenant of a request that loaded the library or woke the consumer", async () => {
  const orm = await createOrm('sqlite', [...jobEntities]);
  const asTenant = <T>(id: string, work: () => T) =>
    RequestContext.create(orm.em, () => {
      orm.em.setFilterParams('tenant', { id });
      return work();
    });
  const { Jobs } = await asTenant('loader', () => import('../../src/jobs.ts'));
  const { runDetached } = await import('../../src/core/loops/async-context.ts');
  const { BrokerInbox } = await import('../../src/unit-of-work/broker-inbox.ts');
  const jobs = new Jobs({ orm });
  const inbox = new BrokerInbox(jobs, {
    consumer: 'billing',
    stopping: new AbortController().signal,
    concurrency: null,
  });
  const seen: unknown[] = [];
  const deliver = (id: string) =>
    inbox.attempt(
      { id, name: 'paid', version: '1', content: '' },
      async ({ em }) => void seen.push(em.getFilterParams('tenant')),
    );

  await runDetached(() => deliver('1'));
  await runDetached(() => asTenant('waker', () => deliver('2')));
  await dropOrm(orm);

  expect(runDetached(() => orm.em.getFilterParams('tenant'))).toEqual({ id: 'loader' });
  expect(seen).toEqual([undefined, undefined]);
});
