import { AsyncLocalStorage } from 'node:async_hooks';
import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { Collection, EntitySchema, LockMode, raw, Type, type EventSubscriber } from '@mikro-orm/core';
import * as library from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { runSample, sampleWith } from '../docs/support/run-sample.ts';
import { Log } from '../../executor/support/log.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../../support/orm.ts';

type Em = TestOrm['em'];
type Work = (em: Em, orderId: string) => Promise<void>;

interface Account {
  id: string;
  balance: number;
  tags: Collection<{ id: string }>;
}

const Tag = new EntitySchema<{ id: string }>({ name: 'Tag', properties: { id: { type: 'string', primary: true } } });
const Account = new EntitySchema<Account>({
  name: 'Account',
  properties: {
    id: { type: 'string', primary: true },
    balance: { type: 'integer' },
    tags: { kind: 'm:n', entity: () => Tag },
  },
});

class Salted extends Type<string, string> {
  override convertToDatabaseValue = (value: string) => `${randomUUID()}${value}`;
  override convertToJSValue = (value: string) => value.slice(36);
  override getColumnType = () => 'text';
}

const Secret = new EntitySchema<{ id: string; text: string }>({
  name: 'Secret',
  properties: { id: { type: 'string', primary: true }, text: { type: new Salted() } },
});
const imports = { ...library, Collection, isDeepStrictEqual };
const sold = library.defineMessage<{ orderId: string }>()({ name: 'order.sold', key: null });
const bookSale = library.defineJob<{ orderId: string }>()({ name: 'sale.book', onInterrupt: 'requeue' });
const forUpdate = { lockMode: LockMode.PESSIMISTIC_WRITE } as const;
const orderIds = Array.from({ length: 10 }, (_, index) => `order-${index}`);

/** Each is correct in a transaction of its own. */
const increments: Record<string, Work> = {
  'locks and refreshes a row': async em => {
    (await em.findOneOrFail(Account, 'a', { lockMode: LockMode.PESSIMISTIC_WRITE, refresh: true })).balance++;
  },
  'assigns a raw() increment': async em => {
    em.getReference(Account, 'a').balance = raw('balance + 1');
  },
};

const unchanged = (sample: string) => sample;
const without = (lines: RegExp) => (sample: string) => sample.replace(lines, '');
const withAllChecked = (sample: string) =>
  sample.replace('EventSubscriber[] = []', 'EventSubscriber[] = [...orm.em.getEventManager().getSubscribers()]');
const plainLoop = without(/^.*\.(flush|clear|set)\(.*\);$/gm);

forEachDriver(driver => {
  let orm: TestOrm;
  let jobs: library.Jobs<Em>;
  let log: Log;
  let middleware: Array<library.JobMiddleware<Em>>;

  beforeEach(async () => {
    orm = await createOrm(driver, [...library.jobEntities, Account, Tag, Secret]);
    log = new Log();
    middleware = [];
    jobs = new library.Jobs({ orm, logger: log });
    await orm.em.fork().insert(Account, { id: 'a', balance: 0 });
  });
  afterEach(() => dropOrm(orm));

  describe.each([
    ['messages', consumeAll],
    ['jobs', runAll],
  ])('ten %s in one batch', (_, handleAll) => {
    describe.each(Object.entries(increments))('with a handler that %s', (_name, increment) => {
      test("keep all updates in the manual's wrapper", async () => {
        expect(await handleAll(increment, unchanged)).toBe(10);
        expect([await balance(), log.of('batch_split')]).toEqual([10, []]);
      });

      test('all succeed in a plain loop, which keeps one update', async () => {
        expect(await handleAll(increment, plainLoop)).toBe(10);
        expect(await balance()).toBe(1);
      });
    });

    test.each([
      ["the manual's wrapper", 10, unchanged],
      ['a wrapper without `clear()`', 1, without(/^.*\.(clear|set)\(.*\);$/gm)],
    ])('that read a row and update it with SQL keep, in %s, %i updates', async (_name, updates, edit) => {
      await handleAll(async em => {
        const account = await em.findOneOrFail(Account, 'a');
        await em.nativeUpdate(Account, 'a', { balance: account.balance + 1 });
      }, edit);

      expect(await balance()).toBe(updates);
    });

    test("keep the others' updates in the manual's wrapper if one fails", async () => {
      const succeeded = await handleAll(async (em, orderId) => {
        em.getReference(Account, 'a').balance = raw('balance + 1');
        if (orderId === 'order-5') throw new library.PermanentError('unknown order');
      }, unchanged);

      expect([succeeded, await balance()]).toEqual([9, 9]);
    });
  });

  describe('with an entity that the context keeps', () => {
    const context = new AsyncLocalStorage<{ account?: Account }>();
    const grouped = (sample: string) => sample.replaceAll('{ size: 20 }', "{ size: 20, groupBy: () => '' }");
    const accountIn = async (em: Em) =>
      (context.getStore()!.account ??= await em.findOneOrFail(Account, 'a', { populate: ['tags'] }));
    const load = (when: 'at once' | 'on first use') => {
      const enter = <T>({ em }: { em: Em }, next: () => Promise<T>) =>
        context.run({}, () => (when === 'at once' ? accountIn(em).then(next) : next()));
      middleware = [enter];
      jobs = new library.Jobs({ orm, logger: log, unitOfWork: { requestContext: enter } });
    };
    const count: Work = async em => void (await accountIn(em)).balance++;
    const changes: Array<[string, Work, () => Promise<number>]> = [
      ['a property', count, balance],
      ['a raw() increment', async em => void ((await accountIn(em)).balance = raw('balance + 1')), balance],
      ['a collection', async (em, id) => void (await accountIn(em)).tags.add(em.create(Tag, { id })), tagCount],
    ];

    describe.each(['at once', 'on first use'] as const)('if `requestContext` loads it %s', when => {
      beforeEach(() => load(when));

      test.each(changes)("the manual's wrapper splits the batch, and keeps %s", async (_name, change, total) => {
        expect([await consumeAll(change, grouped), await total()]).toEqual([10, 10]);
        expect(log.of('batch_split').map(({ error }) => String(error))).toEqual([
          expect.stringContaining('An entity is kept between members'),
        ]);
      });
    });

    test('later members read no stale values of what `requestContext` loads at once', async () => {
      load('at once');
      await consumeAll(async em => {
        await em.nativeUpdate(Account, 'a', { balance: (await accountIn(em)).balance + 1 });
      }, grouped);

      expect(await balance()).toBe(10);
    });

    test("messages share a batch if they don't change what they load on first use", async () => {
      load('on first use');

      expect(await consumeAll(async em => void (await accountIn(em)), grouped)).toBe(10);
      expect(log.troubles).toEqual([]);
    });

    // Middleware doesn't run again after a split, so the first job keeps the entity of the batch's transaction.
    test.each([
      ['at once', 'unflushed_work'],
      ['on first use', 'batch_split'],
    ] as const)('a batch of jobs that changes what middleware loads %s logs %s', async (when, event) => {
      load(when);

      expect(await runAll(count, grouped)).toBe(10);
      expect(log.of(event)).not.toEqual([]);
    });
  });

  test.each([
    ['message', consumeAll],
    ['job', runAll],
  ])('a column with a random IV, which splits the batch, fails no %s', async (_, handleAll) => {
    await handleAll(async (em, id) => void em.create(Secret, { id, text: 'a' }), unchanged);

    expect(await orm.em.fork().count(Secret)).toBe(10);
  });

  test.each([
    ['persists', 0, (em: Em, id: string) => void em.create(Tag, { id })],
    ['inserts', 10, (em: Em, id: string) => em.insert(Tag, { id })],
  ])(
    "of the ten rows that a job's `afterCreate` hook %s, the wrapper with that subscriber listed writes %i",
    async (_, written, write) => {
      orm.em.getEventManager().registerSubscriber({
        getSubscribedEntities: () => [Account],
        afterCreate: async ({ em, entity }) => void (await write(em as Em, (entity as { id: string }).id)),
      });

      expect(await runAll(async (em, id) => void em.create(Account, { id, balance: 0 }), withAllChecked)).toBe(10);
      expect([await orm.em.fork().count(Tag), log.of('batch_split')]).toEqual([written, []]);
    },
  );

  describe('a subscriber that is not listed', () => {
    const audit = (em: unknown, { balance }: Account) => (em as Em).create(Tag, { id: `audit:${balance}` });
    const subscribers: Record<string, EventSubscriber> = {
      afterUpdate: { afterUpdate: ({ em, entity }) => void audit(em, entity as Account) },
      beforeTransactionCommit: {
        async beforeTransactionCommit({ em }) {
          const account = em.getUnitOfWork().getById<Account>(Account, 'a');
          if (account) await em.insert(Tag, { id: `audit:${account.balance}` });
        },
      },
    };

    test.each([
      ['jobs', 'afterUpdate', runAll],
      ['jobs', 'beforeTransactionCommit', runAll],
      ['messages', 'beforeTransactionCommit', consumeAll],
    ])('splits a batch of %s, and loses no row that it writes in `%s`', async (_, event, handleAll) => {
      orm.em.getEventManager().registerSubscriber(subscribers[event]!);
      const increment: Work = async em => void (await em.findOneOrFail(Account, 'a', forUpdate)).balance++;

      expect([await handleAll(increment, unchanged), await orm.em.fork().count(Tag)]).toEqual([10, 10]);
      expect(String(log.of('batch_split')[0]!.error)).toContain('a subscriber that `checked` lacks');
    });
  });

  test('the subscriber that the library adds after a rollback splits no batch', async () => {
    const other = library.defineJob<null>()({ name: 'other', maxAttempts: 1 });
    const rollBack = jobs.handler(other, async job => {
      const account = await job.em.findOneOrFail(Account, 'a');
      await job.transactional(() => Promise.reject(new Error(`declined at ${++account.balance}`)));
    });
    await jobs.submit(other.create(null));
    await jobs.executor({ handlers: [rollBack] }).runUntilIdle();
    expect(orm.em.getEventManager().getSubscribers().size).toBe(2);

    expect([await runAll(async () => {}, unchanged), log.of('batch_split')]).toEqual([10, []]);
  });

  test("the wrapper's `clear()` drops none of the unit's jobs and outbox messages", async () => {
    await consumeWith(unchanged, async (unit, { payload }) => {
      unit.outbox.add(sold.create(payload));
      await unit.stage(bookSale.create(payload));
    });

    expect(await testJobs(jobs).staged(orm.em.fork(), bookSale)).toHaveLength(10);
    expect((await jobs.outbox.list({ states: ['pending'] })).messages).toHaveLength(10);
  });

  function consumeAll(work: Work, edit: typeof unchanged): Promise<number> {
    return consumeWith(edit, (unit, { payload }) => work(unit.em, payload.orderId));
  }

  /** Returns the number of processed messages. */
  async function consumeWith(
    edit: typeof unchanged,
    handleSale: (unit: library.Unit<Em>, message: library.TypedMessage<{ orderId: string }>) => Promise<void>,
  ): Promise<number> {
    const code = edit(sampleWith('docs/reference/batch-processing.md', 'handleSale('));
    const handler = await runSample<library.MessageHandler<Em>>(
      code,
      { ...imports, orm, jobs, handleSale },
      'onEachSale',
    );
    const messages = orderIds.map(id => ({ id, name: sold.name, version: '1', content: `{"orderId":"${id}"}` }));

    const results = await jobs.unitOfWork.consumeBatch(messages, 'ledger', handler);
    return results.filter(({ outcome }) => outcome === 'processed').length;
  }

  /** Returns the number of succeeded jobs. */
  async function runAll(work: Work, edit: typeof unchanged): Promise<number> {
    const code = edit(sampleWith('docs/reference/batch-processing.md', 'writeBooking('));
    const writeBooking = (em: Em, { orderId }: { orderId: string }) => work(em, orderId);
    const scope = { ...imports, orm, jobs, writeBooking };
    const handler = await runSample<library.RegisteredHandler<Em>>(code, scope, 'bookEach');
    await jobs.submit(orderIds.map(orderId => bookSale.create({ orderId }, { id: orderId })));

    await testJobs(jobs).drain({ handlers: [handler], middleware });
    const stored = await Promise.all(orderIds.map(id => jobs.scope('').get(id)));
    return stored.filter(job => job?.state === 'succeeded').length;
  }

  async function tagCount(): Promise<number> {
    return (await orm.em.fork().findOneOrFail(Account, 'a', { populate: ['tags'] })).tags.length;
  }

  async function balance(): Promise<number> {
    return (await orm.em.fork().findOneOrFail(Account, 'a')).balance;
  }
});
