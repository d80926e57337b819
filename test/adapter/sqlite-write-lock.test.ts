import { afterEach, describe, expect, test } from '@jest/globals';
import { defineJob, defineWorkflow, jobEntities, Jobs } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { createOrm, dbNameOf, dropOrm, mikroOrmMajor, openOrm, type OrmOptions, type TestOrm } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { refusedAnswer } from '../support/refused-signal.ts';

type Em = TestOrm['em'];

const work = defineJob()({ name: 'work' });
let orm: TestOrm;
/** Simulates a second process. */
let other: TestOrm;
afterEach(() => dropOrm(orm));

async function open(options: OrmOptions = {}): Promise<Jobs<Em>> {
  orm = await createOrm('sqlite', jobEntities, { file: true, ...options });
  other = await openOrm('sqlite', jobEntities, { dbName: dbNameOf(orm) });
  await other.em.execute('pragma busy_timeout = 0');
  await other.em.execute('create table counter as select 0 as value');

  return new Jobs({ orm });
}

const read = async (em: Em) => (await em.execute<[{ value: number }]>('select value from counter'))[0].value;
const increment = (em: Em) => em.execute('update counter set value = value + 1');

/** Calls `before` just before the transaction is opened. */
type RunIn = (jobs: Jobs<Em>, body: (em: Em) => Promise<void>, before?: () => Promise<void>) => Promise<void>;

const inJob: RunIn = async (jobs, body, before) => {
  await jobs.submit(work.create({}));
  const handler = jobs.handler(work, async job => {
    await before?.();
    await job.transactional(body);
  });

  expect(await testJobs(jobs).drain({ handlers: [handler], throwErrors: true })).toMatchObject({ succeeded: 1 });
};

const inUnit: RunIn = async (jobs, body, before) => {
  await before?.();
  await jobs.unitOfWork.execute(({ em }) => body(em));
};

// The driver of MikroORM 6 reports no extended result codes, so there it fails only after the last try.
if (mikroOrmMajor === 7) {
  test("a transaction made stale by a subscriber's read fails on its first try for the write lock", async () => {
    let tries = 0;
    const jobs = await open({ onQuery: sql => ((tries += Number(/^delete.*where 1 = 0$/.test(sql))), sql) });
    const outside = other.em.fork({ useContext: false });
    orm.em.getEventManager().registerSubscriber({
      afterTransactionStart: async ({ em, transaction }) => {
        await em.getConnection().execute('select value from counter', [], 'all', transaction);
        await increment(outside);
      },
    });

    await expect(jobs.unitOfWork.execute(({ em }) => increment(em))).rejects.toThrow('database is locked');
    expect(tries).toBe(1);
  });
}

test('stage() takes the write lock before it reads the jobs of an ordered key', async () => {
  const statements: string[] = [];
  const jobs = await open({ onQuery: sql => (statements.push(sql.trim()), sql) });
  const ordered = defineJob()({ name: 'ordered', limit: { ordered: true } });

  await orm.em.fork().transactional(async em => {
    statements.length = 0;
    await jobs.stage(em, ordered.create({}));
  });

  expect(statements.map(sql => sql.split(/\s/)[0]).slice(0, 2)).toEqual(['delete', 'with']);
});

test('signal() takes the write lock before it reads the job', async () => {
  const jobs = await open();
  const review = defineWorkflow()({ name: 'review', signals: { approved: true } });
  const outside = other.em.fork();

  await orm.em.fork().transactional(async em => {
    // A refused signal only reads, so no later write can have taken the lock.
    expect(await jobs.in(em).signal(review, 'missing', 'approved').catch(refusedAnswer)).toBe('not_found');
    await expect(increment(outside)).rejects.toThrow('database is locked');
  });
});

describe.each([
  ['job.transactional()', inJob],
  ['a unit of work', inUnit],
])('%s', (_, runIn) => {
  test('holds the write lock between its read and its write', async () => {
    const jobs = await open();
    const outside = other.em.fork();

    await runIn(jobs, async em => {
      await read(em);
      await expect(increment(outside)).rejects.toThrow('database is locked');
      await increment(em);
    });

    expect(await read(other.em)).toBe(1);
  });

  test('waits for another writer without blocking the event loop, and sees what it wrote', async () => {
    let tries = 0;
    const jobs = await open({ onQuery: sql => ((tries += Number(/^delete.*where 1 = 0$/.test(sql))), sql) });
    const [timeout] = await orm.em.execute('pragma busy_timeout');
    const writer = other.em.fork();
    let committed: Promise<void> | undefined;

    await runIn(
      jobs,
      async em => expect(await read(em)).toBe(1),
      async () => {
        await writer.begin();
        await increment(writer);
        committed = until(() => tries > 1).then(() => writer.commit());
      },
    );

    await committed;
    expect(await orm.em.execute('pragma busy_timeout')).toEqual([timeout]);
  });

  test('works where `pragma busy_timeout` is refused, as on remote libSQL', async () => {
    const onQuery = (sql: string) => {
      if (sql.startsWith('pragma busy_timeout =')) throw new Error('unsupported statement');
      return sql;
    };

    await runIn(await open({ onQuery }), async em => void (await increment(em)));

    expect(await read(other.em)).toBe(1);
  });
});
