import { afterEach, expect, test } from '@jest/globals';
import { defineEntity, p, RequestContext } from '@mikro-orm/core';
import { createOrm, dropOrm, type TestOrm } from '../../support/orm.ts';

const Invoice = defineEntity({
  name: 'Invoice',
  properties: { id: p.string().primary(), tenant: p.string() },
  filters: {
    tenant: {
      name: 'tenant',
      cond: (args?: { tenant: string }) => (args === undefined ? {} : { tenant: args.tenant }),
      args: false,
      default: true,
    },
  },
});

const Order = defineEntity({
  name: 'Order',
  properties: { id: p.string().primary(), tenant: p.string() },
  filters: { tenant: { name: 'tenant', cond: (args: { tenant: string }) => ({ tenant: args.tenant }), default: true } },
});

let orm: TestOrm;
afterEach(() => dropOrm(orm));

test('handlers inherit neither the request nor the transaction in which the library was loaded', async () => {
  const { jobEntities } = await import('../../../src/entities/index.ts');
  orm = await createOrm('sqlite', [Invoice, ...jobEntities]);
  await orm.em.fork().insertMany(Invoice, [
    { id: '1', tenant: 'a' },
    { id: '2', tenant: 'b' },
  ]);

  const { Jobs, defineJob } = await RequestContext.create(orm.em, () => {
    orm.em.setFilterParams('tenant', { tenant: 'a' });
    return orm.em.transactional(() => import('../../../src/index.ts'));
  });
  const jobs = new Jobs({ orm });
  const report = defineJob()({ name: 'report' });
  const seen: unknown[] = [];
  const handler = jobs.handler(report, async job => {
    seen.push(await job.em.count(Invoice), await orm.em.count(Invoice), orm.em.isInTransaction());
  });
  const executor = jobs.executor({ handlers: [handler] });
  await executor.start();
  const { job } = await jobs.submit(report.create({}));
  await jobs.scope('').wait(job.id, { timeout: '30s' });
  await executor.stop();

  expect(seen).toEqual([2, 2, false]);
});

// The same as outside any request. Without arguments the filter would return every tenant's rows, or none.
test('a filter that needs arguments fails a handler, unless middleware provides them', async () => {
  const { defineJob, jobEntities, Jobs } = await import('../../../src/index.ts');
  orm = await createOrm('sqlite', [Order, ...jobEntities]);
  await orm.em.fork().insertMany(Order, [
    { id: '1', tenant: 'a' },
    { id: '2', tenant: 'b' },
    { id: '3', tenant: 'b' },
  ]);
  const jobs = new Jobs({ orm, logger: { info() {}, warn() {}, error() {} } });
  const report = defineJob()({ name: 'report', retry: false });
  const executor = jobs.executor({
    handlers: [jobs.handler(report, async job => String(await job.em.count(Order)))],
    middleware: [
      (job, next) => {
        if (job.scope !== '') job.em.setFilterParams('tenant', { tenant: job.scope });
        return next();
      },
    ],
  });
  await executor.start();
  const ended = async (scope: string) => {
    const { job } = await RequestContext.create(orm.em, () => {
      orm.em.setFilterParams('tenant', { tenant: 'a' });
      return jobs.submit(report.create({}, { scope }));
    });
    return jobs.scope(scope).wait(job.id, { timeout: '30s' });
  };

  expect(await ended('b')).toMatchObject({ state: 'succeeded', resultRef: '2' });
  expect(await ended('')).toMatchObject({
    state: 'failed',
    lastError: expect.stringContaining("No arguments provided for filter 'tenant'"),
  });
  await executor.stop();
});
