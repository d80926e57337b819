import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { defineEntity, p, RequestContext } from '@mikro-orm/core';
import type { EntityManager } from '@mikro-orm/postgresql';
import { z } from 'zod';
import type { WorkflowMethods } from '../../src/core/attempts/step-methods.ts';
import {
  defineJob,
  defineMessage,
  defineWorkflow,
  jobEntities,
  Jobs,
  PermanentError,
  type RunningJob,
} from '../../src/index.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../support/orm.ts';
import { forEachStore } from './support/each-store.ts';
import { Log } from './support/log.ts';

type Job = RunningJob<unknown, EntityManager> & WorkflowMethods<EntityManager>;
// oxlint-disable-next-line typescript/no-explicit-any -- the handlers read what the types forbid
type Call = (job: Job, work: () => unknown) => Promise<any>;

const flow = defineWorkflow()({ name: 'flow', steps: ['s'] });
const approval = defineWorkflow()({ name: 'approval', signals: { by: z.object({ id: z.number() }), any: true } });
const assign = defineJob()({ name: 'assign' });
const once: Call = (job, work) => job.once('s', { ttl: '1d' }, async () => work());
const step: Call = (job, work) => job.step('s', work);
const transactionalStep: Call = (job, work) => job.transactionalStep('s', async () => work());

forEachStore(app => {
  /** Runs the job, and once more after a failure. */
  async function run(call: Call, value: unknown, use: (value: Awaited<ReturnType<Call>>) => unknown) {
    let calls = 0;
    const handler = app.jobs.handler(flow, async job => use(await call(job as never, () => (calls++, value))) as never);
    const executor = app.executor([handler]);
    await app.jobs.submit(flow.create({}, { id: 'a' }));
    await executor.runUntilIdle();
    await app.jobs.resurrect('a');
    await executor.runUntilIdle();
    const { state, failureReason, lastError } = (await app.jobs.get('a'))!;

    return { state, failureReason, lastError, calls };
  }

  const refused = (message: string) => {
    return { state: 'failed', failureReason: 'result_invalid', lastError: expect.stringContaining(message), calls: 1 };
  };

  describe.each([
    ['job.once()', once],
    ['job.step()', step],
    ['job.transactionalStep()', transactionalStep],
  ])('%s', (method, call) => {
    test('is done with a Set, and reading that fails the job, also in a replay', async () => {
      const source = method === 'job.once()' ? '`job.once()`' : '"s"';

      expect(await run(call, { hits: new Set([1]) }, ({ hits }) => hits.size)).toEqual(
        refused(`\`hits\` in the value of ${source} can't be read: it was an instance of Set`),
      );
    });

    test('may return a Response that is only passed on', async () => {
      expect(await run(call, new Response('ok'), value => value)).toMatchObject({ state: 'succeeded', calls: 1 });
    });
  });

  test.each([once, step])('work that returns a cycle is done, and nothing of it is stored (%#)', async call => {
    const response: Record<string, unknown> = { status: 200 };
    response.request = { response };

    expect(await run(call, response, ({ status }) => status)).toEqual(refused('no cycle'));
  });

  test('what JSON keeps beside a lost part can be read', async () => {
    const reason = Object.assign(new Error('no'), { code: 'DECLINED' });
    let seen: unknown;

    await run(step, [undefined, { reason, rate: NaN, id: 2n ** 64n + 1n }], ([none, { reason, id }]) => {
      seen = [none, reason.code, id];
    });

    expect(seen).toEqual([null, 'DECLINED', 2n ** 64n + 1n]);
  });

  test("a step's error isn't mistaken for a success", async () => {
    expect(await run(step, new TypeError('no'), value => value instanceof Error)).toEqual(refused('TypeError'));
  });

  test('a result is stored without the fields that its schema drops', async () => {
    const result = z.array(z.object({ id: z.coerce.bigint() }));
    const list = defineJob()({ name: 'list', result });
    const users = [{ id: 1 }, { id: 9007199254740993n, hash: 'secret' }];
    await app.jobs.submit(list.create({}, { id: 'a' }));

    await app.executor([app.jobs.handler(list, () => users)]).runUntilIdle();

    const everything = defineJob()({ name: 'list', result: true });
    expect((await app.jobs.get(everything, 'a'))!.result).toEqual([{ id: 1 }, { id: 9007199254740993n }]);
  });

  test.each([once, step, transactionalStep])('a large bigint and a large number keep their types (%#)', async call => {
    const value = [1800000000000000300n, 1e20];

    expect(await run(call, value, read => expect(read).toEqual(value))).toMatchObject({ state: 'succeeded' });
  });

  describe.each<[string, (job: Job, name: `s:${string}`, work: () => Promise<void>) => Promise<unknown>]>([
    ['the key of job.once()', (job, name, work) => job.once(name, { ttl: '1d' }, work)],
    ["a step's suffix", (job, name, work) => job.step(name, work)],
  ])('`undefined` in %s', (_, call) => {
    test.each([
      ['is refused before the work', {}, { state: 'failed', failureReason: 'permanent_error', calls: 0 }],
      ['is accepted from the payload', { user: 'undefined' }, { state: 'succeeded', calls: 1 }],
    ])('%s', async (_, payload, expected) => {
      let calls = 0;
      const handler = app.jobs.handler(
        flow,
        async job => void (await call(job as never, 's:undefined', async () => void calls++)),
      );
      await app.jobs.submit(flow.create(payload, { id: 'a' }));

      await app.executor([handler]).runUntilIdle();

      expect({ ...(await app.jobs.get('a')), calls }).toMatchObject(expected);
    });
  });

  test('a stored step keeps a suffix with `undefined`', async () => {
    const handler = app.jobs.handler(flow, async job => {
      await job.step('s:undefined', () => {});
      if (job.attempt === 1) throw new PermanentError('no');
    });
    const executor = app.executor([handler]);
    await app.jobs.submit(flow.create({ user: 'undefined' }, { id: 'a' }));
    await executor.runUntilIdle();

    await app.jobs.resurrect('a', { repaired: flow.create({}) });
    await executor.runUntilIdle();

    expect(await app.jobs.get(flow, 'a')).toMatchObject({ state: 'succeeded', payload: {} });
  });

  test("`undefined` in a schedule's id is refused", async () => {
    const upsert = app.jobs.recurring.upsert(`report-${undefined}`, { cron: '0 0 * * *', job: assign.create({}) });

    await expect(upsert).rejects.toThrow('flush first');
  });

  test('a signal with a field that its schema drops is refused', async () => {
    const user = { id: 1, hash: 'secret' };
    await app.jobs.submit(approval.create({}, { id: 'a' }));

    await expect(app.jobs.signal(approval, 'a', 'by', user)).rejects.toThrow('the schema drops `hash`');
    expect(await app.jobs.signal(approval, 'a', 'by', { id: 1 })).toBe('sent');
  });

  test("a payload that a handler's create() refuses fails its job without a retry", async () => {
    await app.jobs.submit(flow.create({}, { id: 'a' }));

    await app.executor([app.jobs.handler(flow, () => void flow.create(new Set()))]).runUntilIdle();

    expect(await app.jobs.get('a')).toMatchObject({ state: 'failed', failureReason: 'permanent_error' });
  });
});

const Ticket = defineEntity({ name: 'Ticket', properties: { id: p.integer().primary(), title: p.string() } });
const Agent = defineEntity({ name: 'Agent', properties: { id: p.integer().primary() } });
const opened = defineMessage()({ name: 'opened', key: null });

forEachDriver(driver => {
  let orm: TestOrm;
  let jobs: Jobs;
  beforeAll(async () => {
    orm = await createOrm(driver, [...jobEntities, Ticket, Agent]);
    jobs = new Jobs({ orm, logger: new Log() });
  });
  afterAll(() => dropOrm(orm));

  /** Each way to store a payload. `prepare` gets the EntityManager first. */
  const ways: Array<[string, (prepare: (em: EntityManager) => object) => Promise<unknown>]> = [
    ['stage()', prepare => orm.em.fork().transactional(em => jobs.stage(em, assign.create(prepare(em))))],
    ['stageAndFlush()', prepare => inRequest(em => jobs.stageAndFlush(em, assign.create(prepare(em))))],
    ['submit()', prepare => inRequest(em => jobs.submit(assign.create(prepare(em))))],
    ['outbox.add()', prepare => orm.em.fork().transactional(em => jobs.outbox.add(em, opened.create(prepare(em))))],
    ['outbox.addAndFlush()', prepare => inRequest(em => jobs.outbox.addAndFlush(em, opened.create(prepare(em))))],
    [
      'unit.outbox.add()',
      prepare =>
        jobs.unitOfWork.execute(async unit => void unit.outbox.add(opened.create(prepare(unit.em as EntityManager)))),
    ],
    [
      'recurring.upsert()',
      prepare =>
        orm.em
          .fork()
          .transactional(em =>
            jobs.in(em).recurring.upsert('r', { cron: '0 0 * * *', job: assign.create(prepare(em)) }),
          ),
    ],
  ];
  const inRequest = (work: (em: EntityManager) => Promise<unknown>) =>
    RequestContext.create(orm.em, async () => work(orm.em));
  const newTicket = (em: EntityManager, title = 'refused') => em.create(Ticket, { title });

  test.each(ways)("%s refuses an entity, and an id that isn't generated yet", async (_, store) => {
    await expect(store(em => ({ ticket: newTicket(em) }))).rejects.toThrow('`ticket` is an entity');
    await expect(store(em => ({ ticketId: newTicket(em).id }))).rejects.toThrow(
      '`ticketId` is undefined while a new Ticket',
    );
    await expect(store(em => [{ id: newTicket(em).id, at: new URL('a:b') }])).rejects.toThrow('`id` is undefined');

    expect(await orm.em.fork().count(Ticket, { title: 'refused' })).toBe(0);
  });

  test.each(ways)('%s accepts an optional field that is undefined', async (_, store) => {
    await store(() => ({ couponId: undefined }));
    await store(em => ({ title: newTicket(em, 'kept').title, note: undefined, couponId: null }));
  });

  test('a function passed to stageAndFlush() has the id, and may have an optional one', async () => {
    const em = orm.em.fork();
    const ticket = newTicket(em, 'kept');

    const { job } = await jobs.stageAndFlush(em, () => assign.create({ ticketId: ticket.id, couponId: undefined }));

    expect((await jobs.get(assign, job.id))!.payload).toEqual({ ticketId: ticket.id });
  });

  test.each(ways)("%s refuses such an id as a string, and accepts another entity's optional id", async (_, store) => {
    const mixed = (em: EntityManager) => ({ agentId: undefined, ticketId: String(newTicket(em).id) });

    await expect(store(mixed)).rejects.toThrow('`ticketId` is undefined while a new Ticket');
    await store(em => ({ title: newTicket(em, 'unassigned').title, agentId: undefined }));
  });

  test("an id that isn't generated yet is refused in a key, also if the payload has the same text", async () => {
    const store = (work: (em: EntityManager, url: string) => Promise<unknown>) =>
      expect(orm.em.fork().transactional(em => work(em, `t-${newTicket(em).id}`))).rejects.toThrow('a new Ticket');

    await store((em, url) => jobs.stage(em, assign.create({ url }, { id: url })));
    await store((em, url) => jobs.stage(em, assign.create({ url }, { dedupe: { key: url } })));
    await store((em, url) => jobs.outbox.add(em, opened.create({ url }, { id: url })));
    await store((em, url) => jobs.outbox.add(em, { id: url, name: 'raw', version: '1', content: '{}' }));
    await store((em, url) => jobs.in(em).recurring.upsert(url, { cron: '0 0 * * *', job: assign.create({ url }) }));
    await store((em, url) => jobs.in(em).signal(approval, url, 'any'));
    await store((em, url) => jobs.in(em).signal(approval, 'a', `any:${url}`));
    await store(em => jobs.in(em).signal(approval, 'a', 'any', { ticketId: newTicket(em).id }));
  });

  describe("a handler's value with an id that isn't generated yet", () => {
    const opening = defineWorkflow()({ name: 'opening', steps: ['s'], result: true });
    const fresh = (em: EntityManager) => newTicket(em, 'new');
    const refusal = expect.stringContaining('undefined while a new Ticket had no primary key');

    async function run(handle: (job: Job) => Promise<unknown>) {
      await orm.em.fork().nativeDelete(Ticket, { title: 'new' });
      const { id } = (await jobs.submit(opening.create({}))).job;
      await jobs
        .executor({ handlers: [jobs.handler(opening, async job => (await handle(job as never)) ?? null)] })
        .runUntilIdle();
      const { state, lastError } = (await jobs.get(id))!;

      return { state, lastError, rows: await orm.em.fork().count(Ticket, { title: 'new' }) };
    }

    test.each<[string, (job: Job) => Promise<unknown>]>([
      ["a step's field", job => job.transactionalStep('s', async em => ({ ticketId: fresh(em).id }))],
      ["a step's list", job => job.transactionalStep('s', async em => ({ ticketIds: [fresh(em).id] }))],
      ["a step's value", job => job.transactionalStep('s', async em => fresh(em).id)],
      [
        "a step's variable",
        job =>
          job.transactionalStep('s', async em => {
            const row = em.create(Ticket, { title: 'new' });
            return row.id;
          }),
      ],
      ["a step's items", job => job.transactionalStep('s', async em => [fresh(em)].map(ticket => ticket.id))],
      ['a cursor', job => job.iterate('s', { id: 0 }, async em => ({ id: fresh(em).id }))],
      ['a result', job => job.transactional(async em => ({ ticketId: fresh(em).id }))],
    ])('is rolled back in %s', async (_, handle) => {
      expect(await run(handle)).toEqual({ state: 'failed', lastError: refusal, rows: 0 });
    });

    test.each([step, once])("can't be read after work that has had its effect (%#)", async call => {
      const handle = async (job: Job) => (await call(job, () => ({ ticketId: fresh(job.em).id }))).ticketId as unknown;

      // A workflow changes entities only in steps.
      expect(await run(call === step ? handle : job => job.step('s', () => handle(job)))).toMatchObject({
        state: 'failed',
        lastError: refusal,
      });
    });

    test.each<[string, (em: EntityManager) => Promise<unknown>]>([
      ['nothing', async em => void fresh(em)],
      ["a provider's optional id", async em => ({ title: fresh(em).title, refundId: undefined })],
      [
        'the id of a response that has none',
        async em => {
          const response: { id?: string } = {};
          fresh(em);
          return response.id;
        },
      ],
      ["another entity's optional id", async em => ({ title: fresh(em).title, agentId: undefined })],
      [
        'a flushed id',
        async em => {
          const ticket = fresh(em);
          await em.flush();
          return ticket.id;
        },
      ],
    ])('is not suspected in a step that returns %s', async (_, work) => {
      expect(await run(job => job.transactionalStep('s', work))).toMatchObject({ state: 'succeeded', rows: 1 });
    });
  });

  test('an entity from job.once() is not stored', async () => {
    const { id } = (await jobs.submit(flow.create({}))).job;
    const load = (job: Job) => job.once('load', { ttl: '1d' }, () => job.em.findOneOrFail(Ticket, { title: 'kept' }));
    await orm.em.fork().insert(Ticket, { title: 'kept' });

    await jobs
      .executor({ handlers: [jobs.handler(flow, async job => (await load(job as never)).title)] })
      .runUntilIdle();

    expect(await jobs.get(id)).toMatchObject({ state: 'failed', lastError: expect.stringContaining('was an entity') });
  });
});
