import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { EntityManager, EntitySchema, RequestContext } from '@mikro-orm/core';
import { filtersOf, observeSelections } from '../../../src/adapter/patches/tenant-selections.ts';
import { defineWorkflow, Jobs, type JobMiddleware, type JobOf } from '../../../src/index.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { createOrm, dropOrm, mikroOrmMajor, type TestOrm } from '../../support/orm.ts';
import { forEachDatabase, type Em } from './support.ts';

const bill = defineWorkflow<null>()({ name: 'bill', steps: ['fee'] });
const ledger = new EntitySchema({ name: 'Ledger', properties: { id: { type: 'integer', primary: true } } });

type Job = JobOf<typeof bill, Em>;
type Select = (em: Em, tenant: string) => void;

const tenants = ['x', 'y'];
const refused = { state: 'failed', error: expect.stringContaining('another branch') };
const warned = { state: 'succeeded', warnings: ['context_of_other_branch'] };
const quiet = { state: 'succeeded', warnings: [] };

const byParams: Select = (em, id) => em.setFilterParams('tenant', { id });
const bySchema: Select = (em, id) => void (em.schema = id);
const charge = async (em: Em) => (await em.findAll(Note)).forEach(note => (note.text += '+'));
const fee = (job: Job, suffix: string | number) => job.transactionalStep(`fee:${suffix}`, charge);
const empty = (job: Job, suffix: string | number) => job.step(`fee:${suffix}`, () => 1);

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
      warnings: world.log.troubles.filter(event => event.startsWith('context')),
      fees: notes.map(({ text }) => text.length),
    };
  }

  const reused = { id: '' };

  test.each<[string, string, (job: Job, tenant: string) => void]>([
    ['job.em', 'parameters of the filter "tenant"', (job, id) => byParams(job.em, id)],
    ['job.em', 'filter "tenant"', (job, id) => addFilter(job.em, 'tenant', { id })],
    ['job.em', 'schema', (job, id) => bySchema(job.em, id)],
    ['one reused object', 'parameters', (job, id) => job.em.setFilterParams('tenant', Object.assign(reused, { id }))],
    ['the global EntityManager', 'parameters', (_, id) => byParams(world.orm.em, id)],
    ['another ORM', 'schema', (_, id) => bySchema(other.em, id)],
  ])("a step doesn't run as another branch that has used %s to replace its %s", async (_via, _setting, select) => {
    const seen: unknown[] = [];
    const tenantOf = async (em: Em) =>
      other.em.schema ?? em.schema ?? (await em.findAll(Note)).map(({ id }) => id).join();
    const step = (job: Job, id: string) =>
      job.transactionalStep(`fee:${id}`, async em => seen.push(await tenantOf(em)));
    const result = await run(job => branches(job, id => (select(job, id), step(job, id))));

    expect({ ...result, seen }).toMatchObject({ ...warned, seen: tenants });
  });

  test("a transactional step may select its branch's tenant again", async () => {
    const step = (job: Job, id: string) => job.transactionalStep(`fee:${id}`, em => (byParams(em, id), charge(em)));
    const result = await run(job => branches(job, id => (byParams(job.em, id), step(job, id))));
    expect(result).toMatchObject({ ...warned, fees: [1, 1] });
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
    expect(result).toMatchObject({ ...warned, fees: [1, 1] });
  });

  test("a step gets its branch's filter if that differs only in a closure", async () => {
    const result = await run(job => branches(job, id => (addFilter(job.em, 'tenant', () => ({ id })), fee(job, id))));
    expect(result).toMatchObject({ ...warned, fees: [1, 1] });
  });

  test('each branch may select its tenant on a fork', async () => {
    const branch = (job: Job, id: string) => {
      const em = job.em.fork();
      byParams(em, id);
      return job.step(`fee:${id}`, () => charge(em).then(() => em.flush()));
    };

    expect(await run(job => branches(job, id => branch(job, id)))).toMatchObject({ ...quiet, fees: [1, 1] });
  });

  test('one branch may visit several tenants, and select one for later branches', async () => {
    const result = await run(async job => {
      await job.parallel([
        async () => {
          for (const id of tenants) await (byParams(job.em, id), fee(job, id));
        },
      ]);
      await branches(job, id => fee(job, `later ${id}`));
    });
    expect(result).toMatchObject({ ...quiet, fees: [1, 3] });
  });

  test('each branch may have its own request context', async () => {
    const result = await run(job =>
      branches(job, id => RequestContext.create(job.em, () => (byParams(job.em, id), fee(job, id)))),
    );
    expect(result).toMatchObject({ ...quiet, fees: [1, 1] });
  });

  test.each<[string, Select]>([
    ['has selected nothing', (em, id) => id === 'y' && byParams(em, id)],
    ['differs only in a closure', (em, id) => addFilter(em, 'tenant', () => ({ id }))],
  ])('a branch that %s gets a warning', async (_, select) => {
    expect(await run(job => branches(job, id => (select(job.em, id), empty(job, id))))).toMatchObject(warned);
  });

  if (world.driver === 'postgresql' && 'setSessionContext' in EntityManager.prototype) {
    type WithSession = {
      setSessionContext(context: object): void;
      clearSessionContext(): void;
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

    test.each<[string, object, (em: WithSession, id: string) => void]>([
      ['clear it', refused, (em, role) => (em.setSessionContext({ role }), role === 'x' && em.clearSessionContext())],
      ['set different variables', warned, (em, id) => em.setSessionContext({ variables: { [`a.${id}`]: 1 } })],
    ])('branches that share a session context and %s are reported', async (_, expected, select) => {
      const result = await run(job =>
        branches(job, id => (select(job.em as unknown as WithSession, id), empty(job, id))),
      );
      expect(result).toMatchObject(expected);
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

  test("the patch skips an EntityManager that it can't change, and leaves forks alone", () => {
    const [sealed, open] = [world.orm.em.fork(), world.orm.em.fork()];
    const seen: unknown[] = [];
    for (const em of [Object.preventExtensions(sealed), open]) {
      observeSelections(em, [], (_, value) => seen.push(value));
    }

    [sealed, open, open.fork()].forEach((em, index) => bySchema(em, `s${index}`));

    expect([sealed.schema, open.schema, seen]).toEqual(['s0', 's1', ['s1']]);
  });

  test("a fork's added filters can be read", () => {
    const em = world.orm.em.fork();
    addFilter(em, 'tenant', { id: 'x' });

    expect(filtersOf(em)).toMatchObject([{ tenant: { cond: { id: 'x' } } }]);
  });
});
