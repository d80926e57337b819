import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { defineEntity, p, RequestContext } from '@mikro-orm/core';
import { defineJob, InvalidOptionError, jobEntities, Jobs, type RunningJob } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../support/orm.ts';

const Entry = defineEntity({ name: 'Entry', tableName: 'entry', properties: { id: p.string().primary() } });
const work = defineJob()({ name: 'work' });

type Handler = (job: RunningJob<unknown, unknown>) => Promise<unknown>;

forEachDriver(driver => {
  let orm: TestOrm;
  let audit: TestOrm;
  let jobs: Jobs<TestOrm['em']>;

  beforeAll(async () => {
    orm = await createOrm(driver, jobEntities);
    audit = await createOrm(driver, [Entry], { contextName: 'audit' });
  });
  beforeEach(() => {
    jobs = new Jobs({ orm, context: [audit.em] });
  });
  afterEach(() => audit.em.fork().nativeDelete(Entry, {}));
  afterAll(async () => {
    await dropOrm(audit);
    await dropOrm(orm);
  });

  /** Like an injected repository, this knows only the ORM. */
  async function write(id: string): Promise<void> {
    audit.em.persist(audit.em.create(Entry, { id }));
    await audit.em.flush();
  }

  const entries = async () => (await audit.em.fork().find(Entry, {})).map(({ id }) => id).sort();
  const handlerOf = (handle: Handler) => jobs.handler(work, async job => void (await handle(job)));

  test('a handler has a request context on an additional ORM, private to its attempt', async () => {
    const seen: unknown[] = [];
    const executor = jobs.executor({
      handlers: [
        handlerOf(async ({ id }) => {
          await write(id);
          seen.push(audit.em.getContext(), audit.em.getUnitOfWork().getIdentityMap().keys().length);
        }),
      ],
    });
    await executor.start();
    await jobs.submit([work.create({}, { id: 'a' }), work.create({}, { id: 'b' })]);
    await jobs.wait('a', { timeout: '30s' });
    await jobs.wait('b', { timeout: '30s' });
    await executor.stop();

    expect(await entries()).toEqual(['a', 'b']);
    expect(seen).toEqual([expect.anything(), 1, expect.anything(), 1]);
    expect(seen[0]).not.toBe(seen[2]);
  });

  test('a transaction that a handler leaves open on an additional ORM is rolled back, and fails the job', async () => {
    await jobs.submit(work.create({}));
    const handler = handlerOf(async () => {
      await audit.em.begin();
      await write('a');
    });

    expect(await testJobs(jobs).drain({ handlers: [handler] })).toMatchObject({
      succeeded: 0,
      failed: 1,
      errors: [{ error: { message: expect.stringContaining('open transaction') } }],
    });
    expect(await entries()).toEqual([]);
  });

  describe.each<[string, (handle: Handler) => Promise<unknown>]>([
    ['job.transactional()', handle => drain(job => job.transactional(async () => void (await handle(job))))],
    ['a drain', handle => drain(handle)],
    ['a drain in a transaction', handle => orm.em.fork().transactional(em => drain(handle, em))],
    ['a unit of work', handle => jobs.unitOfWork.execute(() => handle(undefined as never))],
  ])('in %s', (_, runIn) => {
    test('an additional ORM can be used', async () => {
      await runIn(() => write('a'));

      expect(await entries()).toEqual(['a']);
    });
  });

  async function drain(handle: Handler, em?: TestOrm['em']): Promise<void> {
    await (em === undefined ? jobs.submit(work.create({})) : jobs.stage(em, work.create({})));
    const result = await testJobs(jobs).drain({ handlers: [handlerOf(handle)], throwErrors: true, ...(em && { em }) });

    expect(result).toEqual({ succeeded: 1, failed: 0 });
  }

  test('a unit of work uses the EntityManager of the request that it is called in', async () => {
    await RequestContext.create([orm.em, audit.em], async () => {
      const ofRequest = audit.em.getContext();

      expect(await jobs.unitOfWork.execute(async () => audit.em.getContext() === ofRequest)).toBe(true);
    });
  });

  test('ORMs that cannot be distinguished are rejected', () => {
    expect(() => new Jobs({ orm, context: [orm.em] })).toThrow(InvalidOptionError);
    expect(() => new Jobs({ orm, context: [audit.em, audit.em] })).toThrow('with a distinct `contextName`');
    expect(() => new Jobs({ orm, context: [audit] as never })).toThrow('be an array of EntityManagers');
    expect(() => new Jobs({ orm, context: audit.em as never })).toThrow('be an array of EntityManagers');
  });
});
