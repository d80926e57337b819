import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import type { EntitySchema, EventSubscriber } from '@mikro-orm/core';
import type { EntityManager } from '@mikro-orm/postgresql';
import { randomUUID } from 'node:crypto';
import {
  defineJob,
  defineMessage,
  jobEntities,
  Jobs,
  messageBatchHandler,
  routeMessages,
  transactionalBatch,
  type BatchedJob,
  type Unit,
} from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { Log } from '../executor/support/log.ts';
import { untilBlocked } from '../support/lock-waits.ts';
import { createOrm, dbNameOf, dropOrm, forEachDriver, isMysql, type TestOrm } from '../support/orm.ts';
import {
  entities,
  fragileKinds,
  kinds,
  Sale,
  Shelf,
  Stock,
  TenantStock,
  type Kind,
  type Row,
} from './optimistic-locks.entities.ts';

type Work = (em: EntityManager, members: number[]) => Promise<unknown>;

/** Only MikroORM 7 compares the versions in its UPDATE. */
const ormChecksUpdates = !process.env.TEST_COMPAT;
const sell = defineJob<{ n: number }>()({ name: 'sell' });
const sale = defineMessage<number>()({ name: 'sold', key: null });
const messageOf = (n: number) => ({ id: randomUUID(), name: 'sold', version: '1', content: `${n}` });
const range = (count: number) => Array.from({ length: count }, (_, n) => n);
const stock = kinds['an integer version']!;

const rowsOf = (em: EntityManager, entity: EntitySchema<Row>, members: number[]) =>
  em.find(entity, { n: members }, { filters: false, orderBy: { n: 'desc' } });
const selling =
  (entity: EntitySchema<Row>): Work =>
  async (em, members) =>
    (await rowsOf(em, entity, members)).forEach(row => row.sold++);
const inTenant =
  (schema: string): Work =>
  (em, members) =>
    selling(TenantStock)(Object.assign(em, { schema }), members);

forEachDriver(driver => {
  let orm: TestOrm;
  let jobs: Jobs<EntityManager>;
  let log: Log;
  let queries: string[] = [];
  const rivals: EntityManager[] = [];

  beforeAll(async () => {
    const logger = (query: string) => queries.push(query);
    orm = await createOrm(driver, [...jobEntities, ...entities], { debug: ['query'], logger });
  });
  beforeEach(async () => {
    log = new Log();
    jobs = new Jobs<EntityManager>({ orm, logger: log, notifications: false });
    for (const table of ['sale', 'slot', 'stock', 'shelf']) await fork().execute(`delete from ${table}`);
  });
  afterEach(async () => {
    for (const em of rivals.splice(0)) if (em.isInTransaction()) await em.rollback();
  });
  afterAll(() => dropOrm(orm));

  const fork = (schema?: string) => orm.em.fork({ disableContextResolution: true, ...(schema && { schema }) });
  const analyze = ({ meta }: EntitySchema<Row>) =>
    fork().execute(`analyze ${isMysql(driver) ? 'table' : ''} ${meta.className.toLowerCase()}`);
  const splits = () => log.of('batch_split').map(({ error }) => (error as Error).name);
  const locks = () => queries.filter(query => /select .version. from/.test(query));

  async function create({ create }: Kind, count = 3, em = fork()) {
    for (const n of range(count)) await create(em, { n, sold: 1 });
    await em.flush();
    queries = [];
  }

  async function sold(entity: EntitySchema<Row>, em = fork()) {
    return (await rowsOf(em, entity, range(3))).map(row => row.sold).reverse();
  }

  /** Begins another transaction, which has sold 100 from these rows. */
  async function beginRival(entity: EntitySchema<Row>, members: number[], em = fork()) {
    rivals.push(em);
    await em.begin();
    await sellAsRival(em, entity, members);
    return em;
  }

  async function sellAsRival(em: EntityManager, entity: EntitySchema<Row>, members: number[]) {
    for (const n of members) {
      (await rowsOf(em, entity, [n]))[0]!.sold += 100;
      await em.flush();
    }
  }

  /** Commits the rival when the batch has read its rows, and waits for one of them. */
  async function race(rival: EntityManager, batch: Promise<unknown>, meanwhile?: () => Promise<unknown>) {
    await untilBlocked(orm);
    await meanwhile?.();
    await rival.commit();
    await batch;
  }

  const consume = (work: Work, count = 3) => {
    return jobs.unitOfWork.consumeBatch(range(count).map(messageOf), 'shop', ({ em }, batch) =>
      work(
        em,
        batch.map(({ content }) => Number(content)),
      ).then(() => {}),
    );
  };

  async function handlersFor(work: Work, count = 3) {
    await jobs.submit(range(count).map(n => sell.create({ n })));
    const run = async (em: EntityManager, batch: ReadonlyArray<BatchedJob<{ n: number }>>) =>
      void (await work(
        em,
        batch.map(({ payload }) => payload.n),
      ));
    return [jobs.handler(sell, transactionalBatch({}, run))];
  }

  const entryPoints: Array<[string, (work: Work) => Promise<unknown>]> = [
    ['consumeBatch()', consume],
    ['an executor', async work => jobs.executor({ handlers: await handlersFor(work) }).runUntilIdle()],
    ['drain()', async work => testJobs(jobs).drain({ handlers: await handlersFor(work) })],
  ];

  test.each(entryPoints)(
    'a batch of %s locks a table with at most one statement, and later flushes with none',
    async (_, run) => {
      await create(stock);

      await run(selling(Stock));
      await fork().transactional(em => selling(Stock)(em, range(3)));

      expect(locks()).toHaveLength(ormChecksUpdates || driver === 'sqlite' ? 0 : 1);
      expect([await sold(Stock), splits()]).toEqual([[3, 3, 3], []]);
    },
  );

  test('a batch locks nothing for entities without a version, or for a single row', async () => {
    await create(stock);
    await create({ entity: Shelf, create: (em, data) => em.create(Shelf, { ...data, id: data.n } as Row) });

    await consume((em, members) => Promise.all([selling(Shelf)(em, members), selling(Stock)(em, [0])]));

    expect([await sold(Shelf), await sold(Stock), locks()]).toEqual([[2, 2, 2], [2, 1, 1], []]);
  });

  const transfer = (em: EntityManager) => selling(Stock)(em, [0, 1]).then(() => em.flush());
  const transferring = messageBatchHandler<number, EntityManager>(sale, {}, ({ em }) => transfer(em));
  const withOneMember: Array<[string, () => Promise<unknown>]> = [
    ['consumeBatch()', () => consume(transfer, 1)],
    ['consume()', () => jobs.unitOfWork.consume(messageOf(0), 'shop', transferring)],
    ['a router', () => jobs.unitOfWork.consume(messageOf(0), 'shop', routeMessages([transferring]))],
    ['an executor', async () => jobs.executor({ handlers: await handlersFor(transfer, 1) }).runUntilIdle()],
    ['drain()', async () => testJobs(jobs).drain({ handlers: await handlersFor(transfer, 1) })],
  ];

  if (driver === 'sqlite') return;

  test.each(withOneMember.slice(0, -1))('a single member in %s overwrites no concurrent update', async (_, run) => {
    await create(stock);

    await race(await beginRival(Stock, [1]), run());

    // The member has failed, and its retry may have run.
    expect([
      [1, 101, 1],
      [2, 102, 1],
    ]).toContainEqual(await sold(Stock));
    await fork().execute('delete from durable_job');
  });

  test.each(Object.entries(kinds))(
    'with %s, a batch is split by a concurrent update, and only then',
    async (_, kind) => {
      const { entity } = kind;
      await create(kind);

      await race(await beginRival(entity, [1]), consume(selling(entity)));
      expect([await sold(entity), splits()]).toEqual([[2, 102, 2], ['OptimisticLockError']]);

      await consume(selling(entity));
      expect([await sold(entity), splits()]).toEqual([[3, 103, 3], ['OptimisticLockError']]);
      await fork().nativeDelete(entity, {}, { filters: false });
    },
  );

  test.each(Object.entries(fragileKinds))('with %s, a batch overwrites no concurrent update', async (_, kind) => {
    await create(kind);

    await race(await beginRival(kind.entity, [1]), consume(selling(kind.entity)));

    expect(await sold(kind.entity)).toEqual([2, 102, 2]);
  });

  /** Subscribes `em`, and so its forks, to a hook that sells the rows. */
  const inHook =
    (subscriberFor: (rows: Row[]) => EventSubscriber): Work =>
    async (em, members) =>
      em.getEventManager().registerSubscriber(subscriberFor(await rowsOf(em, Stock, members)));

  const flushes: Array<[string, Work]> = [
    ['the final flush', selling(Stock)],
    ['em.flush()', (em, members) => selling(Stock)(em, members).then(() => em.flush())],
    ['a nested em.transactional()', (em, members) => em.transactional(inner => selling(Stock)(inner, members))],
    [
      'a fork in the transaction',
      async (em, members) => {
        const other = em.fork({ keepTransactionContext: true });
        await selling(Stock)(other, members).then(() => other.flush());
      },
    ],
    [
      'an onFlush subscriber',
      inHook(rows => ({
        onFlush: ({ uow }) => rows.splice(0).forEach(row => (row.sold++, uow.computeChangeSet(row))),
      })),
    ],
    [
      'a beforeUpdate subscriber',
      inHook(rows => {
        rows.forEach(row => Object.assign(row, { note: 'sold' }));
        return { beforeUpdate: ({ entity }) => void (entity as Row).sold++ };
      }),
    ],
  ];

  describe.each(entryPoints.slice(0, 2))('in a batch of %s', (_, run) => {
    test.each(flushes)('%s overwrites no concurrent update', async (_, work) => {
      await create(stock);

      await race(await beginRival(Stock, [1]), run(work));

      expect([await sold(Stock), splits()]).toEqual([[2, 102, 2], ['OptimisticLockError']]);
    });
  });

  test("a batch locks the rows in its tenant's schema", async () => {
    const schema = `${dbNameOf(orm)}_tenant`;
    await fork().execute(`create schema ${schema}`);
    try {
      await fork().execute(
        `create table ${schema}.tenant_stock (id int primary key, n int, sold int, version int default 1)`,
      );
      await create(
        { ...stock, create: (em, data) => em.create(TenantStock, { ...data, id: data.n } as Row) },
        3,
        fork(schema),
      );

      await race(await beginRival(TenantStock, [1], fork(schema)), consume(inTenant(schema)));

      expect([await sold(TenantStock, fork(schema)), splits()]).toEqual([[2, 102, 2], ['OptimisticLockError']]);
    } finally {
      await fork().execute(`drop schema ${schema} ${isMysql(driver) ? '' : 'cascade'}`);
    }
  });

  test('a batch that changes more rows than one statement takes overwrites no concurrent update', async () => {
    await create(stock, 1000);
    const work: Work = (em, members) => selling(Stock)(em, members.length > 1 ? range(1000) : members);

    await race(await beginRival(Stock, [999]), consume(work));

    expect([await sold(Stock), splits()]).toEqual([[2, 2, 2], ['OptimisticLockError']]);
  });

  if (ormChecksUpdates) return;

  test.each(withOneMember)('a single member in %s locks its rows with one statement', async (_, run) => {
    await create(stock);

    await run();

    expect([await sold(Stock), locks().length]).toEqual([[2, 2, 1], 1]);
  });

  test('batch handlers that share a transaction lock once per flush', async () => {
    await create(stock);

    await jobs.unitOfWork.execute(async unit => {
      for (const n of range(2)) await transferring(unit, messageOf(n));
    });

    expect([await sold(Stock), locks().length]).toEqual([[3, 3, 1], 2]);
  });

  test("ordinary handlers lock nothing, nor does a batch handler on the application's EntityManager", async () => {
    await create(stock);
    await jobs.submit(sell.create({ n: 0 }));

    await transferring({ em: fork() } as Unit<EntityManager>, messageOf(0));
    await jobs.unitOfWork.consume(messageOf(0), 'shop', ({ em }) => transfer(em));
    await jobs.executor({ handlers: [jobs.handler(sell, job => job.transactional(transfer))] }).runUntilIdle();

    expect([await sold(Stock), locks()]).toEqual([[4, 4, 1], []]);
  });

  const columns = 'n int, sold int, version int default 1';
  const base = `create table %.base (id int primary key, ${columns})`;

  /** Runs `check` in a new schema (`%` in the statements), in which `tenant_stock` has three rows. */
  async function withSchema(name: string, statements: string[], check: (schema: string) => Promise<void>) {
    const schema = `${dbNameOf(orm)}_${name}`;
    await fork().execute(`create schema ${schema}`);
    try {
      for (const statement of statements) await fork().execute(statement.replaceAll('%', schema));
      await check(schema);
    } finally {
      await fork().execute(`drop schema ${schema} ${isMysql(driver) ? '' : 'cascade'}`);
    }
  }
  const fill = (table: string) => `insert into %.${table} values (0, 0, 1, 1), (1, 1, 1, 1), (2, 2, 1, 1)`;

  test.each([
    ['a view', 'view', [base, 'create view %.tenant_stock as select * from %.base']],
    ['a table without a primary key', 'keyless', [`create table %.tenant_stock (id int unique, ${columns})`]],
  ])('a batch locks the rows of %s, and repeats no refused statement', (_, name, statements) =>
    withSchema(name, [...statements, fill('tenant_stock')], async schema => {
      await consume(inTenant(schema));
      expect(splits()).toEqual([]);

      queries = [];
      await race(await beginRival(TenantStock, [1], fork(schema)), consume(inTenant(schema)));
      expect([await sold(TenantStock, fork(schema)), splits()]).toEqual([[3, 103, 3], ['OptimisticLockError']]);
      expect(locks()).toHaveLength(1);
    }),
  );

  test.each([3, 1000])(
    '%i rows are locked in key order, so a transaction with that order is no deadlock',
    async count => {
      await create(stock, count);
      const work: Work = (em, members) => selling(Stock)(em, members.length > 1 ? range(count) : members);
      // On PostgreSQL, this moves the row to the end of the table.
      await sellAsRival(fork(), Stock, [0]);
      await analyze(Stock);
      const rival = await beginRival(Stock, [0]);

      await race(rival, consume(work), () => sellAsRival(rival, Stock, [count - 1]));

      expect(splits()).toEqual(['OptimisticLockError']);
    },
  );

  test('tables are locked in the order in which MikroORM writes them', async () => {
    await fork().insert(Shelf, { id: 0, n: 0, sold: 0 } as Row);
    await create(stock);
    const work: Work = (em, members) => selling(Stock)(em, members).then(() => selling(Shelf)(em, [0]));
    const rival = await beginRival(Shelf, [0]);

    await race(rival, consume(work), () => sellAsRival(rival, Stock, [1]));

    expect([await sold(Stock), splits()]).toEqual([[2, 102, 2], ['OptimisticLockError']]);
  });

  test.each([
    [3, 'an integer version'],
    [100, 'an integer version'],
    [100, 'a composite key'],
  ])("a batch of %i rows with %s doesn't wait for the lock of another row", async (count, name) => {
    const { entity } = kinds[name]!;
    await create(kinds[name]!, count + 1);
    await analyze(entity);
    await beginRival(entity, [count]);

    await consume(em => selling(entity)(em, range(count)));

    expect([await sold(entity), splits()]).toEqual([[2, 2, 2], []]);
  });

  test("MikroORM's extra updates of unique values lock nothing again, and cause no conflict", async () => {
    await create(stock);

    await consume(async (em, members) => {
      (await rowsOf(em, Stock, members)).forEach(row => Object.assign(row, { code: row.n + 1, sold: 2 }));
    });

    expect([await sold(Stock), splits(), locks().length]).toEqual([[2, 2, 2], [], 1]);
  });

  if (driver !== 'postgresql') return;

  test("a batch updates a view with an INSTEAD OF trigger, whose rows can't be locked", async () => {
    const statements = [
      base,
      fill('base'),
      'create view %.tenant_stock as select distinct * from %.base',
      `create function %.sell() returns trigger language plpgsql as
        $$ begin update %.base set sold = new.sold, version = new.version where id = old.id; return new; end $$`,
      'create trigger sell instead of update on %.tenant_stock for each row execute function %.sell()',
    ];

    await withSchema('trigger', statements, async schema => {
      await consume(inTenant(schema));

      expect([await sold(TenantStock, fork(schema)), splits()]).toEqual([[2, 2, 2], []]);
    });
  });

  test('a role that may update only some columns can lock the rows', async () => {
    const role = `${dbNameOf(orm)}_seller`;
    await create(stock);
    await fork().execute(`create role ${role}; grant select, update (sold, version) on stock to ${role}`);
    try {
      await consume(async (em, members) => {
        await em.execute(`set local role ${role}`);
        await selling(Stock)(em, members).then(() => em.flush());
        await em.execute('reset role');
      });

      expect([await sold(Stock), splits(), locks().length]).toEqual([[2, 2, 2], [], 1]);
    } finally {
      await fork().execute(`drop owned by ${role}; drop role ${role}`);
    }
  });

  test("a batch doesn't wait for a transaction that only refers to its rows", async () => {
    await create(stock);
    await (await beginRival(Stock, [])).insert(Sale, { id: 1, stock: 1 } as never);

    await consume(selling(Stock));

    expect([await sold(Stock), splits()]).toEqual([[2, 2, 2], []]);
  });
});
