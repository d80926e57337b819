import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { EntityManager, EntitySchema, RequestContext } from '@mikro-orm/core';
import { filtersOf } from '../../../src/adapter/patches/added-filters.ts';
import { defineWorkflow, Jobs, type JobMiddleware, type JobOf } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { createOrm, dropOrm, mikroOrmMajor, type TestOrm } from '../../support/orm.ts';
import { forEachDatabase, type Em } from './support.ts';

const bill = defineWorkflow<null>()({ name: 'bill', steps: ['fee'] });
const ledger = new EntitySchema({ name: 'Ledger', properties: { id: { type: 'integer', primary: true } } });

type Job = JobOf<typeof bill, Em>;
type Select = (em: Em, tenant: string) => void;

const tenants = ['x', 'y'];
const quiet = { state: 'succeeded' };

const byParams: Select = (em, id) => em.setFilterParams('tenant', { id });
const bySchema: Select = (em, id) => void (em.schema = id);
const charge = async (em: Em) => (await em.findAll(Note)).forEach(note => (note.text += '+'));
const fee = (job: Job, suffix: string | number) => job.transactionalStep(`fee:${suffix}`, charge);
const empty = (job: Job, suffix: string | number) => job.step(`fee:${suffix}`, () => 1);
const load = (job: Job) => job.em.findOneOrFail(Note, 'x', { filters: false });
const change = (note: Note) => void (note.text += '+');

function addFilter(em: Em, name: string, cond: object): void {
  const filter = { name, cond, entity: [Note] };
  Reflect.apply(em.addFilter, em, mikroOrmMajor === 6 ? Object.values(filter) : [filter]);
}

function branches(job: Job, branch: (tenant: string) => unknown): Promise<unknown> {
  return job.parallel(tenants.map(tenant => () => branch(tenant)));
}

forEachDatabase(world => {
  let other: TestOrm;
  beforeAll(async () => void (other = await createOrm('sqlite', [ledger], { contextName: 'other' })));
  afterAll(() => dropOrm(other));
  beforeEach(async () => {
    await world.orm.em.fork().insertMany(
      Note,
      tenants.map(id => ({ id, text: '' })),
    );
  });

  async function run(handler: (job: Job) => unknown, middleware: Array<JobMiddleware<Em>> = []) {
    world.jobs = new Jobs({ orm: world.orm, context: [other.em], logger: world.log, notifications: false });
    await world.jobs.submit(bill.create(null, { id: 'j' }));
    const filtered = world.jobs.handler(bill, async job => {
      addFilter(job.em, 'tenant', (params: object) => params);
      await handler(job);
    });
    await world.jobs.executor({ handlers: [filtered], middleware, lease: false }).runUntilIdle();
    const notes = await world.orm.em.fork().findAll(Note, { orderBy: { id: 'asc' } });

    return {
      state: await world.stateOf('j'),
      error: (await world.jobs.get('j'))!.lastError,
      fees: notes.map(({ text }) => text.length),
    };
  }

  test.each<[string, string, (job: Job, tenant: string) => void]>([
    ['job.em', 'parameters of the filter "tenant"', (job, id) => byParams(job.em, id)],
    ['job.em', 'filter "tenant"', (job, id) => addFilter(job.em, 'tenant', { id })],
    ['job.em', 'schema', (job, id) => bySchema(job.em, id)],
    ['the global EntityManager', 'parameters', (_, id) => byParams(world.orm.em, id)],
    ['another ORM', 'schema', (_, id) => bySchema(other.em, id)],
  ])("a step doesn't run as another branch that has used %s to replace its %s", async (_via, _setting, select) => {
    const seen: unknown[] = [];
    const tenantOf = async (em: Em) =>
      other.em.schema ?? em.schema ?? (await em.findAll(Note)).map(({ id }) => id).join();
    const step = (job: Job, id: string) =>
      job.transactionalStep(`fee:${id}`, async em => seen.push(await tenantOf(em)));
    const result = await run(job => branches(job, id => (select(job, id), step(job, id))));

    expect({ ...result, seen }).toMatchObject({ ...quiet, seen: tenants });
  });

  test("a transactional step may select its branch's tenant again", async () => {
    const step = (job: Job, id: string) => job.transactionalStep(`fee:${id}`, em => (byParams(em, id), charge(em)));
    const result = await run(job => branches(job, id => (byParams(job.em, id), step(job, id))));
    expect(result).toMatchObject({ ...quiet, fees: [1, 1] });
  });

  test('branches may select the same tenant', async () => {
    const result = await run(job => branches(job, id => (byParams(job.em, 'x'), fee(job, id))));
    expect(result).toMatchObject({ ...quiet, fees: [2, 0] });
  });

  test('each transactional step may select its tenant', async () => {
    const result = await run(job =>
      branches(job, id => job.transactionalStep(`fee:${id}`, em => (byParams(em, id), charge(em)))),
    );
    expect(result).toMatchObject({ ...quiet, fees: [1, 1] });
  });

  test.each<[string, (job: Job, id: string) => unknown]>([
    ['a plain step', (job, id) => job.step(`fee:${id}`, () => charge(world.orm.em))],
    [
      'a later page',
      (job, id) => job.iterate(`fee:${id}`, 0, async (em, page) => (page === 0 ? 1 : void (await charge(em)))),
    ],
    ['a nested branch', (job, id) => job.parallel([() => fee(job, id)])],
    [
      'a fork that the branch has taken',
      (job, id) => {
        const em = job.em.fork();
        return job.step(`fee:${id}`, () => em.nativeUpdate(Note, {}, { text: '+' }));
      },
    ],
  ])("%s runs as its branch's tenant", async (_, work) => {
    const result = await run(job => branches(job, id => (byParams(job.em, id), work(job, id))));
    expect(result).toMatchObject({ ...quiet, fees: [1, 1] });
  });

  test("a step gets its branch's filter if that differs only in a closure", async () => {
    const result = await run(job => branches(job, id => (addFilter(job.em, 'tenant', () => ({ id })), fee(job, id))));
    expect(result).toMatchObject({ ...quiet, fees: [1, 1] });
  });

  test('each branch may select its tenant on a fork', async () => {
    const branch = (job: Job, id: string) => {
      const em = job.em.fork();
      byParams(em, id);
      return job.step(`fee:${id}`, () => charge(em).then(() => em.flush()));
    };

    expect(await run(job => branches(job, id => branch(job, id)))).toMatchObject({ ...quiet, fees: [1, 1] });
  });

  test('a branch may visit several tenants, and its selection ends with it', async () => {
    const result = await run(async job => {
      byParams(job.em, 'x');
      await job.parallel([
        async () => {
          for (const id of tenants) await (byParams(job.em, id), fee(job, id));
        },
      ]);
      await fee(job, 'later');
    });
    expect(result).toMatchObject({ ...quiet, fees: [2, 1] });
  });

  async function readBetweenSteps(job: Job, seen: unknown[]): Promise<void> {
    addFilter(job.em, 'tenant', (params: object) => params);
    const read = async (id: string) => {
      byParams(job.em, id);
      await empty(job, id);
      const ems = [job.em, world.orm.em, RequestContext.getEntityManager() as Em];
      const found = await Promise.all(ems.map(em => em.findAll(Note, { disableIdentityMap: true })));
      return found.flatMap(notes => notes.map(note => note.id)).join('');
    };
    seen.push(...((await branches(job, read)) as string[]));
  }

  test("a query between a branch's steps reads its own tenant", async () => {
    const seen: unknown[] = [];
    expect({ ...(await run(job => readBetweenSteps(job, seen))), seen }).toMatchObject({
      ...quiet,
      seen: ['xxx', 'yyy'],
    });
  });

  test("branches have their own tenants in a test's transaction", async () => {
    const [jobs, seen] = [new Jobs({ orm: world.orm }), []];
    const handlers = [jobs.handler(bill, job => readBetweenSteps(job, seen))];
    await jobs.submit(bill.create(null));
    await world.orm.em.fork().transactional(em => testJobs(jobs).drain({ em, handlers, throwErrors: true }));

    expect(seen).toEqual(['xxx', 'yyy']);
  });

  test("a branch that selects nothing has its parent's tenant", async () => {
    const result = await run(job => {
      byParams(job.em, 'x');
      return job.parallel([() => (byParams(job.em, 'y'), fee(job, 1)), () => fee(job, 2)]);
    });
    expect(result).toMatchObject({ ...quiet, fees: [1, 1] });
  });

  const inOwnContext: JobMiddleware<Em> = (job, next) => RequestContext.create(job.em, next);
  const loadInBranch = async (job: Job) => (await job.parallel([() => load(job)]))[0];

  test.each<[string, string, (job: Job) => Promise<unknown>]>([
    ['a branch leaves a change', 'A branch of', job => job.parallel([() => load(job).then(change)])],
    ['a branch leaves a transaction open', 'open transaction', job => job.parallel([() => job.em.begin()])],
    ['the branches run in a transaction', "can't share", job => job.em.transactional(() => job.parallel([() => 1]))],
    [
      "a branch changes and flushes the handler's entity",
      'never flushed',
      job => load(job).then(note => job.parallel([() => (change(note), job.em.flush())])),
    ],
    [
      "the handler changes and flushes a branch's entity",
      'never flushed',
      job =>
        loadInBranch(job)
          .then(change)
          .then(() => job.em.flush()),
    ],
    [
      "the handler changes a branch's entity before `job.transactional()`",
      'never flushed',
      job =>
        loadInBranch(job)
          .then(change)
          .then(() => job.transactional(async () => {})),
    ],
    [
      "a step changes a branch's entity",
      'from outside the steps',
      job => loadInBranch(job).then(note => job.step('fee', () => change(note))),
    ],
    [
      'an enclosing branch holds an entity at a step',
      "can't begin",
      job => job.parallel([() => load(job).then(() => job.parallel([() => empty(job, 1)]))]),
    ],
  ])('the job fails if %s', async (_, error, handler) => {
    expect(await run(handler, [inOwnContext])).toEqual({
      state: 'failed',
      error: expect.stringContaining(error),
      fees: [0, 0],
    });
  });

  test('a branch may flush its own change, and return the entity for reading', async () => {
    const result = await run(async job => {
      const write = async (note: Note) => (change(note), await job.em.flush(), note);
      const [note] = await job.parallel([() => load(job).then(write)]);
      await job.step('fee', () => expect(note.text).toBe('+'));
    });
    expect(result).toMatchObject({ ...quiet, fees: [1, 0] });
  });

  test('each branch may have its own request context', async () => {
    const result = await run(job =>
      branches(job, id => RequestContext.create(job.em, () => (byParams(job.em, id), fee(job, id)))),
    );
    expect(result).toMatchObject({ ...quiet, fees: [1, 1] });
  });

  if (world.driver === 'postgresql' && 'setSessionContext' in EntityManager.prototype) {
    type WithSession = {
      setSessionContext(context: object): void;
      getSessionContext(): unknown;
    };

    test("a step gets its branch's session context", async () => {
      const contextOf = (id: string) => ({ role: id, variables: { 'app.tenant': id } });
      let seen: unknown;
      await run(async job => {
        const em = job.em as unknown as WithSession;
        seen = await branches(
          job,
          id => (em.setSessionContext(contextOf(id)), job.step(`fee:${id}`, () => em.getSessionContext())),
        );
      });

      expect(seen).toEqual(tenants.map(contextOf));
    });
  }

  test.each(['the handler', 'middleware', "middleware's request context"])(
    'steps keep what %s has selected in two ORMs',
    async place => {
      const seen: unknown[] = [];
      const select = () => (byParams(world.orm.em, 'x'), byParams(other.em, 'y'), bySchema(other.em, 'y'));
      const work = () => (seen.push([other.em.schema, other.em.getFilterParams('tenant')]), charge(world.orm.em));
      const middleware: JobMiddleware<Em> = (_, next) =>
        place === 'middleware'
          ? (select(), next())
          : RequestContext.create([world.orm.em, other.em], () => (select(), next()));
      const handler = async (job: Job) => {
        if (place === 'the handler') select();
        await job.step('fee:plain', work);
        await job.parallel([
          () => job.transactionalStep('fee', work),
          () => job.iterate('fee:page', 0, () => work().then(() => null)),
        ]);
        await job.transactional(work);
      };

      expect(await run(handler, place === 'the handler' ? [] : [middleware])).toMatchObject({
        ...quiet,
        fees: [4, 0],
      });
      expect(seen).toEqual(Array(4).fill(['y', { id: 'y' }]));
    },
  );

  test("a fork's added filters can be read", () => {
    const em = world.orm.em.fork();
    addFilter(em, 'tenant', { id: 'x' });

    expect(filtersOf(em)).toMatchObject([{ tenant: { cond: { id: 'x' } } }]);
  });
});
