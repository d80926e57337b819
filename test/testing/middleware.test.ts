import { describe, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/core';
import {
  defineWorkflow,
  InvalidOptionError,
  PermanentError,
  transactionalBatch,
  type JobMiddleware,
} from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { testJobs, type DrainOptions, type DrainResult } from '../../src/testing/index.ts';
import { drivers } from '../support/orm.ts';
import { step, useShop } from './shop.ts';

const withTenant: JobMiddleware<EntityManager> = (job, next) => {
  if (job.scope !== '') job.em.setFilterParams('tenant', { tenant: job.scope });
  return next();
};
const tenantOf = (em: EntityManager) => em.getFilterParams<{ tenant: string }>('tenant')?.tenant ?? 'none';

describe.each(drivers)('drain({ middleware }) on %s', driver => {
  const shop = useShop(driver);

  async function submit(...scopes: string[]): Promise<void> {
    await shop.jobs.submit(scopes.map(scope => step.create({ label: scope }, { scope })));
  }

  describe.each([false, true])("in a test's transaction: %s", isInTransaction => {
    async function drain(given: DrainOptions<EntityManager>): Promise<DrainResult> {
      const options = { middleware: [withTenant], ...given };
      if (!isInTransaction) return shop.kit.drain(options);

      return shop.orm.em.fork().transactional(em => shop.kit.drain({ ...options, em }));
    }

    test("selects each job's tenant, and leaves none for the next job", async () => {
      await submit('acme', 'globex', '');
      const handlers = [shop.jobs.handler(step, () => void shop.ran.push(tenantOf(shop.orm.em)))];

      expect(await drain({ handlers })).toEqual({ succeeded: 3, failed: 0 });
      expect(shop.ran).toEqual(['acme', 'globex', 'none']);
    });

    test("reports the middleware's error", async () => {
      await submit('');
      const error = new PermanentError('no tenant');

      const result = await drain({ handlers: [shop.step()], middleware: [() => Promise.reject(error)] });

      expect(result).toMatchObject({ failed: 1, errors: [{ error }] });
      expect(shop.ran).toEqual([]);
    });

    test.each([false, true])('selects the tenant of every step, with replay: %s', async replay => {
      const flow = defineWorkflow<null>()({ name: 'flow', steps: ['a', 'b'] });
      const handler = shop.jobs.handler(flow, async job => {
        await job.step('a', () => shop.ran.push(tenantOf(shop.orm.em)));
        await job.transactionalStep('b', async em => shop.ran.push(tenantOf(em)));
      });
      await shop.jobs.submit(flow.create(null, { scope: 'acme' }));

      expect(await drain({ handlers: [handler], replay })).toEqual({ succeeded: 1, failed: 0 });
      expect(shop.ran).toEqual(['acme', 'acme']);
    });

    test.each([false, true])('keeps the tenants of a batch handler apart, with groupBy: %s', async isGrouped => {
      await submit('acme', 'globex', 'acme');
      const options = { size: 10, ...(isGrouped && { groupBy: () => '' }) };
      const handler = shop.jobs.handler(
        step,
        transactionalBatch(options, (em, jobs) => {
          shop.ran.push(`${tenantOf(em)} ${jobs.length}`);
        }),
      );

      expect(await drain({ handlers: [handler] })).toEqual({ succeeded: 3, failed: 0 });
      const ofAcme = isGrouped && !isInTransaction ? ['acme 2'] : ['acme 1', 'acme 1'];
      expect(shop.ran.sort()).toEqual([...ofAcme, 'globex 1']);
    });
  });
});

test('a drain of MemoryJobs runs the first middleware outermost', async () => {
  const jobs = new MemoryJobs();
  const ran: string[] = [];
  const middleware = ['outer', 'inner'].map(
    (name): JobMiddleware<undefined> =>
      (_, next) => (ran.push(name), next()),
  );
  await jobs.submit(step.create({ label: 'a' }));

  await testJobs(jobs).drain({ handlers: [jobs.handler(step, () => void ran.push('handler'))], middleware });

  expect(ran).toEqual(['outer', 'inner', 'handler']);
});

test.each([[withTenant], [[null]]])('a drain refuses the middleware %p', middleware => {
  const jobs = new MemoryJobs();
  const options = { handlers: [jobs.handler(step, () => {})], middleware: middleware as never };

  expect(() => testJobs(jobs).drain(options)).toThrow(InvalidOptionError);
});
