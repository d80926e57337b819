import { afterEach, describe, expect, test } from '@jest/globals';
import { RequestContext } from '@mikro-orm/core';
import { AsyncLocalStorage } from 'node:async_hooks';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { InboxMessage, Job, jobEntities } from '../../../src/entities/index.ts';
import { Jobs } from '../../../src/jobs.ts';
import { createOrm, drivers, dropOrm, type TestOrm } from '../../support/orm.ts';
import { countIn, createTablesIn, mail, runBoth, tablesPerTenant } from './schemas.ts';

const report = defineJob()({ name: 'report' });
const tenants = ['tenant_a', 'tenant_b'];

let orm: TestOrm;
afterEach(() => dropOrm(orm));

describe.each(drivers.filter(driver => driver === 'postgresql'))('on %s, with a schema for each tenant', () => {
  test("a request's schema applies only to its stages, even if `Jobs` was created and started in it", async () => {
    await createTenants();
    const jobs = await inRequest('tenant_a', async () => new Jobs({ orm, notifications: false }));
    const ran: string[] = [];
    const executor = jobs.executor({ handlers: [jobs.handler(mail, job => void ran.push(job.id))], concurrency: 2 });
    await inRequest('tenant_a', () => executor.start());

    for (const schema of tenants) {
      await inRequest(schema, async () => {
        await orm.em.transactional(em => jobs.stage(em, mail.create({}, { id: `staged-in-${schema}` })));
        await jobs.submit(mail.create({}, { id: `submitted-in-${schema}` }));
        await jobs.scope('').wait(`submitted-in-${schema}`, { timeout: '30s' });
      });
    }
    await executor.stop();

    expect(ran).toEqual(['submitted-in-tenant_a', 'submitted-in-tenant_b']);
    expect(await countIn(orm, 'public', ...tenants)).toEqual([2, 1, 1]);
  });

  test('a `Jobs` on a tenant’s fork runs what is staged for that tenant', async () => {
    await createTenants();
    const fork = orm.em.fork({ schema: 'tenant_a' });
    const jobs = new Jobs({ orm: { em: fork }, notifications: false });

    expect(await runBoth(jobs, fork)).toEqual(['succeeded', 'succeeded']);
    expect(await countIn(orm, 'public', ...tenants)).toEqual([0, 2, 0]);
  });

  test("tables without a schema don't follow a tenant, even if it has a copy of them", async () => {
    await createTenants({});
    const jobs = new Jobs({ orm, notifications: false });
    const em = orm.em.fork({ schema: 'tenant_a' });

    expect(await runBoth(jobs, em)).toEqual(['succeeded', 'succeeded']);
    await jobs.outbox.addAndFlush(em, { id: 'm-1', name: 'paid', version: '1', content: '{}' });

    expect(await countIn(orm, 'public', ...tenants)).toEqual([2, 0, 0]);
    expect(await em.execute('select id from public.durable_outbox_message')).toEqual([{ id: 'm-1' }]);
  });

  test("a `Jobs` on a tenant's fork is refused if the tables have no schema", async () => {
    await createTenants({});
    const onFork = (schema: string) => () => new Jobs({ orm: { em: orm.em.fork({ schema }) } });

    expect(onFork('tenant_a')).toThrow("set their `meta.schema` to '*'");
    expect(onFork('public')).not.toThrow();
  });

  test('the jobs of a dedupe key are merged in the schema that they were staged in', async () => {
    await createTenants();
    const jobs = new Jobs({ orm, notifications: false });
    const change = () => mail.create({}, { dedupe: { key: 'a', while: 'waiting' } });

    for (const schema of tenants) {
      await orm.em.fork({ schema }).transactional(em => jobs.stage(em, [change(), change()]));
    }

    expect(await countIn(orm, 'public', ...tenants)).toEqual([0, 1, 1]);
  });

  describe.each([
    ['sets its EntityManager’s schema', async (em: TestOrm['em']) => void (em.schema = 'tenant_a')],
    ['sets `search_path`', async (em: TestOrm['em']) => void (await em.execute('set local search_path = tenant_a'))],
  ])('a transaction that %s', (_, turnToTenant) => {
    test('stages jobs in the schema that it reads them from', async () => {
      await createTenants();
      const jobs = new Jobs({ orm, notifications: false });

      const found = await orm.em.fork().transactional(async em => {
        await turnToTenant(em);
        await jobs.stage(em, mail.create({}));
        return em.count(Job, {});
      });

      expect(found).toBe(1);
      expect(await countIn(orm, 'public', ...tenants)).toEqual([0, 1, 0]);
    });

    test('still completes its own job', async () => {
      await createTenants();
      const jobs = new Jobs({ orm, notifications: false });
      const handler = jobs.handler(report, job => job.transactional(turnToTenant));
      const executor = jobs.executor({ handlers: [handler], concurrency: 2 });
      await executor.start();

      const { job } = await jobs.submit(report.create({}));
      const { state } = await jobs.scope('').wait(job.id, { timeout: '30s' });
      await executor.stop();

      expect(state).toBe('succeeded');
    });

    test("stores its message's receipt where the next delivery reads it", async () => {
      await createTenants();
      const { unitOfWork } = new Jobs({ orm, notifications: false });
      const message = { id: 'm-1', name: 'paid', version: '1', content: '{}' };
      const deliver = () => unitOfWork.consume(message, 'books', ({ em }) => turnToTenant(em));

      expect([(await deliver()).outcome, (await deliver()).outcome]).toEqual(['processed', 'already_processed']);
      expect(await orm.em.fork().count(InboxMessage, {})).toBe(1);
    });
  });

  test("a handler can switch to its tenant's schema", async () => {
    await createTenants();
    const jobs = new Jobs({ orm, notifications: false });
    const handler = jobs.handler(report, async job => {
      job.em.schema = job.scope;
      await job.transactional(em => jobs.stage(em, mail.create({})).then(() => {}));
    });
    const executor = jobs.executor({ handlers: [handler], concurrency: 2 });
    await executor.start();

    const { job } = await jobs.submit(report.create({}, { scope: 'tenant_a' }));
    expect(await jobs.scope('tenant_a').wait(job.id, { timeout: '30s' })).toMatchObject({ state: 'succeeded' });
    await executor.stop();

    expect(await countIn(orm, 'public', ...tenants)).toEqual([1, 1, 0]);
  });

  test("an application with its own context storage can pass it the handler's EntityManager through middleware", async () => {
    const contexts = new AsyncLocalStorage<TestOrm['em']>();
    orm = await createOrm('postgresql', jobEntities, { context: () => contexts.getStore() });
    for (const schema of tenants) await createTablesIn(orm, schema);
    const jobs = await contexts.run(orm.em.fork({ schema: 'tenant_a' }), async () => {
      return new Jobs({ orm, notifications: false });
    });
    const seen: unknown[] = [];
    const executor = jobs.executor({
      handlers: [jobs.handler(report, job => void seen.push(orm.em.schema, orm.em.getContext() === job.em))],
      concurrency: 2,
      middleware: [(job, next) => contexts.run(job.em, next)],
    });
    await executor.start();

    const { job } = await contexts.run(orm.em.fork({ schema: 'tenant_b' }), () => jobs.submit(report.create({})));
    await jobs.scope('').wait(job.id, { timeout: '30s' });
    await executor.stop();

    expect(seen).toEqual([undefined, true]);
    expect(await countIn(orm, 'public', ...tenants)).toEqual([1, 0, 0]);
  });
});

async function createTenants(options = tablesPerTenant): Promise<void> {
  orm = await createOrm('postgresql', jobEntities, { ...options, createSchema: false });
  for (const schema of ['public', ...tenants]) await createTablesIn(orm, schema);
}

function inRequest<T>(schema: string, work: () => Promise<T>): Promise<T> {
  return RequestContext.create(orm.em, work, { schema });
}
