import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/postgresql';
import { defer, EMPTY, endWith, ignoreElements, map, Observable, of, scan, throwError } from 'rxjs';
import type { WorkflowMethods } from '../../src/core/attempts/step-methods.ts';
import {
  defineJob,
  defineMessage,
  defineWorkflow,
  messageBatchHandler,
  messageHandler,
  transactionalBatch,
  type JobMiddleware,
  type RunningJob,
} from '../../src/index.ts';
import { forEachDriver, mikroOrmMajor } from '../support/orm.ts';
import { forEachStore } from './support/each-store.ts';
import { latch } from './support/latch.ts';
import { Note } from './support/note.entity.ts';
import { World } from './support/world.ts';

type Job = RunningJob<object, EntityManager> & WorkflowMethods<EntityManager>;
type Callback = (em: EntityManager) => never;

const plain = defineJob<object>()({ name: 'plain' });
const flow = defineWorkflow<object>()({ name: 'flow', steps: ['s'] });
const noted = defineMessage<object>()({ name: 'noted', key: null });

/** Each way to pass a callback to a job. */
const callers: Array<[string, typeof plain | typeof flow, (job: Job, work: Callback) => unknown]> = [
  ['a handler', plain, (job, work) => work(job.em)],
  ['job.transactional()', plain, (job, work) => job.transactional(work)],
  ['job.once()', plain, (job, work) => job.once('k', { ttl: '1d' }, () => work(job.em))],
  ['a batch handler', plain, (job, work) => transactionalBatch({ size: 2 }, work)(job as never)],
  ['a workflow', flow, (job, work) => work(job.em)],
  ['job.step()', flow, (job, work) => job.step('s', () => work(job.em))],
  ['job.transactionalStep()', flow, (job, work) => job.transactionalStep('s', work)],
  ['job.iterate()', flow, (job, work) => job.iterate('s', 0, work)],
  ['job.parallel()', flow, (job, work) => job.parallel([() => work(job.em)]).then(() => {})],
  ["a workflow's job.transactional()", flow, (job, work) => job.transactional(work)],
];

forEachStore(app => {
  async function run(definition: typeof plain | typeof flow, handler: (job: Job) => unknown, ...middleware: unknown[]) {
    await app.jobs.submit(definition.create({}, { id: 'a' }));
    const handlers = [app.jobs.handler(definition as typeof flow, handler as never)];
    await app.executor(handlers, { middleware: middleware as Array<JobMiddleware<unknown>> } as never).runUntilIdle();

    return (await app.jobs.get('a'))!;
  }

  describe.each(callers)('%s', (_, definition, call) => {
    test('ends with the Observable that it returns', async () => {
      let runs = 0;
      const work = () => defer(async () => void runs++);

      expect(await run(definition, job => call(job, work as never))).toMatchObject({ state: 'succeeded' });
      expect(runs).toBe(1);
    });

    test('fails permanently if it is a generator', async () => {
      expect(await run(definition, job => call(job, async function* () {} as never))).toMatchObject({
        state: 'failed',
        attemptCount: 1,
        lastError: expect.stringContaining('returned a generator or iterator'),
      });
    });
  });

  test("a step's value is the last value of its Observable, also behind a promise", async () => {
    const job = await run(flow, ({ step }) => step('s', async () => of('first', 'last')));

    expect(job).toMatchObject({ state: 'succeeded', resultRef: 'last' });
  });

  test("an Observable's error is the handler's", async () => {
    const job = await run(plain, () => throwError(() => new Error('no luck')));

    expect(job).toMatchObject({ state: 'queued', lastError: expect.stringContaining('no luck') });
  });

  test('middleware may return an Observable', async () => {
    const middleware = (_: unknown, next: () => Promise<string>) => defer(next).pipe(map(ref => `${ref}!`));

    expect(await run(plain, () => 'done', middleware)).toMatchObject({ state: 'succeeded', resultRef: 'done!' });
  });

  test('a cancel unsubscribes from an Observable that never ends', async () => {
    const [subscribed, unsubscribed] = [latch(), latch()];
    const running = run(plain, () => new Observable(() => (subscribed.open(), () => unsubscribed.open())));
    await subscribed.opened;
    await app.jobs.cancel('a');

    await unsubscribed.opened;
    expect(await running).toMatchObject({ state: 'cancelled' });
  });

  test.each<[string, (save: () => Promise<void>) => unknown]>([
    ['an array', save => [1, 2].map(save)],
    ['nested arrays', save => Promise.all([[1, 2]].map(group => group.map(save)) as unknown[])],
    ['an object', save => ({ saved: save() })],
    ['a map', save => new Map([[1, save()]])],
  ])('promises in %s fail the job, and their rejections are handled', async (_, start) => {
    const job = await run(plain, () => start(() => Promise.reject(new Error('late'))));

    expect(job).toMatchObject({ state: 'failed', lastError: expect.stringContaining('which nothing awaits') });
  });

  test('an Observable that emits work fails the job', async () => {
    expect(await run(plain, () => of(EMPTY, EMPTY))).toMatchObject({ lastError: expect.stringContaining('concatMap') });
  });

  test('promises inside the values of an Observable fail the job, and their rejections are handled', async () => {
    const sendAll = () => of(1, 2, 3).pipe(map(n => ({ mail: n < 3 && Promise.reject(new Error('late')) })));

    expect(await run(plain, sendAll)).toMatchObject({ lastError: expect.stringContaining('concatMap') });
  });

  test('work that is added to a repeated value fails the job', async () => {
    const collect = scan((all: unknown[], n: number) => (n > 1 && all.push(EMPTY), all), []);

    expect(await run(plain, () => of(1, 2).pipe(collect, endWith('done')))).toMatchObject({ state: 'failed' });
  });

  test('an Observable that emits work may end with `ignoreElements()`', async () => {
    expect(await run(plain, () => of(EMPTY, EMPTY).pipe(ignoreElements()))).toMatchObject({ state: 'succeeded' });
  });

  test("an Observable may emit a step's value that was an error", async () => {
    const job = await run(flow, async job => {
      const caught = await job.step('s', () => new Error('caught') as never);
      return of(caught, caught, 1);
    });

    expect(job).toMatchObject({ state: 'succeeded' });
  });

  test('lazy promises in an array, such as the builders of knex, fail the job', async () => {
    expect(await run(plain, () => [{ then() {} }])).toMatchObject({ state: 'failed' });
  });

  test('a nested Observable fails the job', async () => {
    expect(await run(plain, () => [{ sent: EMPTY }])).toMatchObject({ state: 'failed' });
  });

  test('Observables that `Promise.all()` has passed through fail the job', async () => {
    const job = await run(plain, () => Promise.all([EMPTY, EMPTY] as unknown[]));

    expect(job).toMatchObject({ state: 'failed', lastError: expect.stringContaining('forkJoin') });
  });

  test.each<[string, () => unknown]>([
    ['a `subscribe` field', () => ({ subscribe: true, next: '/page/2' })],
    ['a `subscribe` method', () => ({ subscribe: () => {} })],
    ['a Response', () => new Response('ok')],
    ["a collection's iterator", () => new Set([1]).values()],
  ])('a handler may return %s', async (_, handler) => {
    expect(await run(plain, handler)).toMatchObject({ state: 'succeeded' });
  });
});

forEachDriver(driver => {
  let world: World;
  beforeEach(async () => void (world = await World.open(driver)));
  afterEach(() => world.close());

  const insert = (em: EntityManager) => em.createQueryBuilder(Note).insert({ id: 'n', text: '' });
  const deferred = (em: EntityManager) => defer(() => em.insert(Note, { id: 'n', text: '' }));

  async function runTransactional(work: (em: EntityManager) => unknown) {
    await world.jobs.submit(plain.create({}, { id: 'a' }));
    await world.executor([world.jobs.handler(plain, job => job.transactional(work as never))]).runUntilIdle();
    const { state, lastError } = await world.job('a');

    return { state, lastError, notes: await world.notes() };
  }

  test.each<[string, (em: EntityManager) => unknown]>([
    ['a QueryBuilder', insert],
    ['a QueryBuilder whose SQL it has logged', em => [insert(em)].find(builder => builder.getQuery())],
    [
      "the driver's builder",
      em =>
        mikroOrmMajor === 6
          ? (
              em as unknown as {
                getKnex(): (table: string) => { insert(row: object): { transacting(trx: unknown): unknown } };
              }
            )
              .getKnex()('note')
              .insert({ id: 'n', text: '' })
              .transacting(em.getTransactionContext())
          : em.getKysely<{ note: Note }>().insertInto('note').values({ id: 'n', text: '' }),
    ],
  ])('a callback that returns %s fails, unless awaiting executes it', async (_, work) => {
    expect(await runTransactional(work)).toMatchObject(
      mikroOrmMajor === 6
        ? { state: 'succeeded', notes: ['n'] }
        : { state: 'failed', notes: [], lastError: expect.stringContaining('`await builder.execute()`') },
    );
  });

  test.each<[string, (em: EntityManager) => unknown]>([
    ['the EntityManager', em => em.persist(Object.assign(new Note(), { id: 'n', text: '' }))],
    ['an Observable that writes', deferred],
    [
      'a builder that has run',
      async em => {
        const builder = insert(em);
        await builder.execute();
        // In MikroORM 6, `return builder` would execute it again.
        return mikroOrmMajor === 6 ? undefined : builder;
      },
    ],
  ])('a callback may return %s', async (_, work) => {
    expect(await runTransactional(work)).toMatchObject({ state: 'succeeded', notes: ['n'] });
  });

  test("an Observable's writes are rolled back with its transaction", async () => {
    const failing = (em: EntityManager) => deferred(em).pipe(map(() => JSON.parse('{')));

    expect(await runTransactional(failing)).toMatchObject({ state: 'queued', notes: [] });
  });

  test.each([1, 3])('a batch of %i jobs fails if its results contain promises', async count => {
    const ids = ['a', 'b', 'c'].slice(0, count);
    const handle = transactionalBatch(
      { size: 10 },
      (_, jobs) => jobs.map(() => ({ booked: Promise.resolve() })) as never,
    );
    await world.jobs.submit(ids.map(id => plain.create({}, { id })));
    await world.executor([world.jobs.handler(plain, handle as never)]).runUntilIdle();

    const refused = { state: 'failed', lastError: expect.stringContaining('which nothing awaits') };
    for (const id of ids) expect(await world.job(id)).toMatchObject(refused);
  });

  test('a unit of work may hand a promise to its caller in an object', async () => {
    const { later } = await world.jobs.unitOfWork.execute(async () => ({ later: Promise.resolve(1) }));

    expect(await later).toBe(1);
  });

  describe.each<[string, (work: (unit: { em: EntityManager }) => never) => Promise<unknown>]>([
    ['unitOfWork.execute()', work => world.jobs.unitOfWork.execute(work)],
    [
      'a nested execute()',
      work => world.jobs.unitOfWork.execute(async () => void (await world.jobs.unitOfWork.execute(work))),
    ],
    ['unitOfWork.consume()', work => consume(work)],
    ['a message handler', work => consume(messageHandler(noted, work))],
    ['a batch handler of messages', work => consume(messageBatchHandler(noted, { size: 2 }, work))],
  ])('%s', (_, call) => {
    test('commits after the Observable that it returns', async () => {
      await call(({ em }) => deferred(em) as never);

      expect(await world.notes()).toEqual(['n']);
    });

    test('commits nothing if it returns a generator', async () => {
      const work = ({ em }: { em: EntityManager }) => (em.create(Note, { id: 'n', text: '' }), (function* () {})());

      await expect(call(work as never)).rejects.toMatchObject({ code: 'PERMANENT' });
      expect(await world.notes()).toEqual([]);
    });
  });

  async function consume(work: unknown) {
    const consumed = await world.jobs.unitOfWork.consume(noted.create({}), 'notes', work as never);
    if (consumed.outcome === 'dead_lettered') throw consumed.error;
  }
});
