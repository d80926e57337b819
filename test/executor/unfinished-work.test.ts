import { afterAll, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { defineEntity, p, RequestContext, Type } from '@mikro-orm/core';
import type { EntityManager } from '@mikro-orm/postgresql';
import { randomUUID } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import { defineJob, jobEntities, Jobs, type JobMiddleware, type RunningJob } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../support/orm.ts';
import { latch } from './support/latch.ts';
import { Log } from './support/log.ts';

/** Like encryption, it stores one value in many ways. */
class Salted extends Type<string, string> {
  override convertToDatabaseValue = (value: string) => `${randomUUID()}:${value}`;
  override convertToJSValue = (value: string) => value.split(':').at(-1)!;
  override getColumnType = () => 'varchar(100)';
}

const Account = defineEntity({
  name: 'Account',
  properties: {
    id: p.integer().primary().autoincrement(),
    name: p.string().unique(),
    status: p.string(),
    iban: p.type(new Salted()),
  },
});
const Card = defineEntity({
  name: 'Card',
  properties: { id: p.integer().primary(), number: p.string(), holder: p.string() },
  hooks: {
    onLoad: [({ entity }) => void (entity.number = entity.number.toUpperCase())],
    beforeUpdate: [({ entity }) => void (entity.number = entity.number.toLowerCase())],
    afterUpdate: [({ entity }) => void (entity.number = entity.number.toUpperCase())],
  },
});
const Remote = defineEntity({ name: 'Remote', properties: { id: p.integer().primary() } });

type Job = RunningJob<object, EntityManager>;
type Handler = (job: Job) => Promise<unknown>;

/** A retry that came due would run in a later test. */
const work = defineJob<object>()({ name: 'work', retry: { base: '10m', cap: '10m', jitter: 0 } });
const load = (em: EntityManager) => em.findOneOrFail(Account, { name: 'ada' });
const open = (em: EntityManager, name: string) => em.create(Account, { name, status: 'new', iban: 'DE1' });
const pay = async (em: EntityManager) => void ((await load(em)).status = 'paid');
const decline = () => Promise.reject(new Error('declined'));
const ignore = () => {};

forEachDriver(driver => {
  let orm: TestOrm;
  let other: TestOrm;
  let log: Log;
  let jobs: Jobs<EntityManager>;

  beforeAll(async () => {
    orm = await createOrm(driver, [Account, Card, ...jobEntities]);
    other = await createOrm(driver, [Remote], { contextName: 'other' });
  });
  beforeEach(async () => {
    const em = orm.em.fork();
    await Promise.all([em.nativeDelete(Account, {}), em.nativeDelete(Card, {})]);
    open(em, 'ada');
    em.create(Card, { id: 1, number: 'x1', holder: 'Ada' });
    await em.flush();
    jobs = new Jobs({ orm, logger: (log = new Log()), context: [other.em], notifications: false });
  });
  afterAll(() => Promise.all([dropOrm(orm), dropOrm(other)]));

  async function outcomeIn(em: EntityManager, id: string) {
    const { state, attemptCount, lastError } = (await (em.isInTransaction() ? jobs.in(em) : jobs).get(id))!;
    const accounts = await em.find(Account, {}, { orderBy: { name: 'asc' }, disableIdentityMap: true });

    return { state, attemptCount, lastError, rows: accounts.map(({ name, status }) => `${name} ${status}`) };
  }

  async function inExecutor(handler: Handler, ...middleware: Array<JobMiddleware<EntityManager>>) {
    const { job } = await jobs.submit(work.create({}));
    await jobs
      .executor({ handlers: [jobs.handler(work, async job => void (await handler(job)))], middleware })
      .runUntilIdle();

    return { id: job.id, ...(await outcomeIn(orm.em.fork(), job.id)) };
  }

  async function inTestTransaction(handler: Handler) {
    const { job } = await jobs.submit(work.create({}));

    return orm.em.fork().transactional(async em => {
      await testJobs(jobs).drain({ em, handlers: [jobs.handler(work, async job => void (await handler(job)))] });
      return outcomeIn(em, job.id);
    });
  }

  const refused = (text: string) => ({ state: 'failed', attemptCount: 1, lastError: expect.stringContaining(text) });

  describe.each([
    ['an executor', inExecutor],
    ["a test's transaction", inTestTransaction],
  ])('in %s, a handler that', (_, run) => {
    test.each<[string, Handler]>([
      ['changes an entity', ({ em }) => pay(em)],
      ['creates one', async ({ em }) => open(em, 'bob')],
      ['removes one', async ({ em }) => em.remove(await load(em))],
      [
        'removes one before a transaction that fails',
        async ({ em }) =>
          em
            .remove(await load(em))
            .transactional(decline)
            .catch(ignore),
      ],
      ['changes an encrypted property', async ({ em }) => ((await load(em)).iban = 'DE2')],
      [
        'changes one after a rollback',
        async ({ em }) => {
          const account = await load(em);
          await em.transactional(tx => pay(tx).then(decline)).catch(ignore);
          account.status = 'declined';
        },
      ],
    ])('%s and returns fails permanently, and writes nothing', async (_, handler) => {
      expect(await run(handler)).toMatchObject({ ...refused('entity Account'), rows: ['ada new'] });
    });

    test("changes another ORM's entity and returns fails", async () => {
      expect(await run(async () => other.em.create(Remote, { id: 1 }))).toMatchObject(refused('entity Remote'));
    });

    // `em.begin()` takes another connection than the test's transaction, and SQLite has only one.
    if (driver !== 'sqlite' || run === inExecutor) {
      test('leaves a transaction open fails permanently, and writes nothing', async () => {
        const handler: Handler = ({ em }) =>
          em
            .begin()
            .then(() => pay(em))
            .then(() => em.flush());

        expect(await run(handler)).toMatchObject({ ...refused('open transaction'), rows: ['ada new'] });
      });
    }

    test.each<[string, Handler]>([
      ['reads an encrypted property', ({ em }) => load(em)],
      ['reads an entity that a hook changes', ({ em }) => em.findOneOrFail(Card, 1)],
      [
        'flushes an entity that a hook changes',
        async ({ em }) => {
          (await em.findOneOrFail(Card, 1)).holder = 'Bob';
          await em.flush();
        },
      ],
      ['clears a change that served a calculation', ({ em }) => pay(em).then(() => em.clear())],
      [
        'catches the error of a flush',
        async ({ em }) => {
          Object.assign(await load(em), { status: 'paid' });
          em.create(Card, { id: 2, number: 'x2' } as never);
          await expect(em.flush()).rejects.toThrow();
        },
      ],
      [
        'catches the error of em.transactional()',
        async ({ em }) => {
          await load(em);
          await em.transactional(tx => pay(tx).then(decline)).catch(ignore);
        },
      ],
    ])('%s succeeds', async (_, handler) => {
      expect(await run(handler)).toMatchObject({ state: 'succeeded', rows: ['ada new'] });
    });

    test('starts a listener that flushes succeeds after that flush', async () => {
      const handler: Handler = async ({ em }) => void (open(em, 'bob'), em.flush());

      expect(await run(handler)).toMatchObject({ state: 'succeeded', rows: ['ada new', 'bob new'] });
    });

    test.each<[string, (em: EntityManager) => EntityManager, () => Promise<void>, string]>([
      ['job.em', em => em, async () => {}, 'ada paid'],
      ['the global EntityManager', () => orm.em, async () => {}, 'ada paid'],
      ['job.em, which fails', em => em, decline, 'ada new'],
    ])('starts a transaction on %s succeeds after its end', async (_, emOf, end, row) => {
      const handler: Handler = async ({ em }) => {
        const account = await load(em);
        const changed = latch();
        const listener = async (tx: EntityManager) => {
          account.status = 'paid';
          changed.open();
          await setImmediate();
          await tx.count(Card).then(end);
        };

        emOf(em).transactional(listener).catch(ignore);
        await changed.opened;
      };

      expect(await run(handler)).toMatchObject({ state: 'succeeded', rows: [row] });
    });

    test('creates and removes entities before job.transactional() commits them with it', async () => {
      const handler: Handler = async ({ em, transactional }) => {
        em.remove(await load(em));
        open(em, 'bob');
        await transactional(async tx => void open(tx, 'cy'));
      };

      expect(await run(handler)).toMatchObject({ state: 'succeeded', rows: ['bob new', 'cy new'] });
      expect(log.troubles).toEqual([]);
    });

    test('swallows the error of job.transactional() is retried for that error', async () => {
      const handler: Handler = async ({ em, transactional }) => {
        em.remove(await load(em));
        await transactional(decline).catch(ignore);
      };

      expect(await run(handler)).toMatchObject({ state: 'queued', lastError: expect.stringContaining('declined') });
    });
  });

  test('a change after job.transactional() is an error in both logs, and repeats nothing', async () => {
    const { id, ...outcome } = await inExecutor(job => job.transactional(async () => {}).then(() => pay(job.em)));

    expect(outcome).toMatchObject({ state: 'succeeded', attemptCount: 1, rows: ['ada new'] });
    expect(log.of('late_changes')).toMatchObject([{ level: 'error', id }]);
    expect(await jobs.logs(id)).toMatchObject([{ message: expect.stringContaining('entity Account') }]);
  });

  test('a handler that rolls back succeeds', async () => {
    const handler: Handler = async ({ em }) => {
      const account = await load(em);
      await em.begin();
      account.status = 'paid';
      em.remove(await em.findOneOrFail(Card, 1));
      await em.rollback();
    };

    expect(await inExecutor(handler)).toMatchObject({ state: 'succeeded', rows: ['ada new'] });
    expect(await orm.em.fork().count(Card)).toBe(1);
  });

  test('a handler that removes another entity after a rollback fails', async () => {
    const handler: Handler = async ({ em }) => {
      const [account, card] = [await load(em), await em.findOneOrFail(Card, 1)];
      await em.begin();
      await em.remove(card).rollback();
      em.remove(account);
    };

    expect(await inExecutor(handler)).toMatchObject(refused('entity Account'));
  });

  test('a change before job.once() is written or fails the job, also if the callback has changes', async () => {
    const { state, rows } = await inExecutor(async ({ em, once }) => {
      await pay(em);
      await once(randomUUID(), { ttl: '1d' }, async () => void open(em, 'bob'));
    });

    expect(state).toBe(rows.includes('ada paid') ? 'succeeded' : 'failed');
  });

  test('middleware may flush after next()', async () => {
    const flush: JobMiddleware<EntityManager> = ({ em }, next) => next().then(() => em.flush());

    expect(await inExecutor(({ em }) => pay(em), flush)).toMatchObject({ state: 'succeeded', rows: ['ada paid'] });
  });

  test('middleware may catch the error of a handler that has changed an entity', async () => {
    const outcome = await inExecutor(
      ({ em }) => pay(em).then(decline),
      (_, next) => next().catch(ignore),
    );

    expect(outcome).toMatchObject({ state: 'succeeded', rows: ['ada new'] });
  });

  test.each<[string, Handler, string]>([
    ['unflushed changes', ({ em }) => pay(em), 'entity Account'],
    ['an open transaction', ({ em }) => em.begin(), 'open transaction'],
  ])("a handler fails with %s in middleware's own request context", async (_, handler, text) => {
    expect(await inExecutor(handler, ({ em }, next) => RequestContext.create(em, next))).toMatchObject(refused(text));
  });
});
