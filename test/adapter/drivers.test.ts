import { afterEach, describe, expect, test } from '@jest/globals';
import { SqliteDriver } from '@mikro-orm/sqlite';
import { randomUUID } from 'node:crypto';
import { nativeClientOf } from '../../src/adapter/patches/native-client.ts';
import { defineJob, jobEntities, Jobs, SchemaMissingError } from '../../src/index.ts';
import { nodeSqlite } from '../support/node-sqlite.ts';
import { latch, turns } from '../executor/support/latch.ts';
import { Log } from '../executor/support/log.ts';
import {
  closeOrm,
  createOrm,
  createTables,
  dbNameOf,
  drivers,
  dropOrm,
  forEachDriver,
  mikroOrmMajor,
  openOrm,
  type TestOrm,
} from '../support/orm.ts';

const step = defineJob<object>()({ name: 'step' });

forEachDriver(driver => {
  test('a platform whose class was renamed by a bundler is still recognised', async () => {
    const orm = await createOrm(driver, jobEntities, { createSchema: false });
    const platform = orm.em.getPlatform().constructor;
    const name = Object.getOwnPropertyDescriptor(platform, 'name')!;

    try {
      Object.defineProperty(platform, 'name', { ...name, value: 'e' });
      await createTables(orm);

      expect(await new Jobs({ orm, notifications: false }).submit(step.create({}))).toMatchObject({ created: true });
    } finally {
      Object.defineProperty(platform, 'name', name);
      await dropOrm(orm);
    }
  });
});

describe('on postgresql', () => {
  const driver = 'postgresql';
  if (!drivers.includes(driver)) return;

  test.each([
    { title: 'a large pool', max: 30, warned: [] },
    { title: 'a small pool', max: 2, warned: [{ connections: 2, needed: 10 }] },
  ])('the size of $title configured through driverOptions is detected', async ({ max, warned }) => {
    const driverOptions = mikroOrmMajor === 6 ? { pool: { max } } : { max };
    const orm = await createOrm(driver, jobEntities, { driverOptions, pool: { min: 0, max: 9 } } as never);
    const log = new Log();
    const jobs = new Jobs({ orm, logger: log, notifications: false });

    const executor = jobs.executor({ concurrency: 8, handlers: [jobs.handler(step, () => {})] });
    await executor.start();
    await executor.stop();

    expect(log.of('pool_too_small')).toMatchObject(warned);
    await dropOrm(orm);
  });
});

/** How a SQLite driver returns errors and integers. */
interface SqliteHost {
  readonly title: string;
  readonly driverOptions?: (dbName: string) => Promise<object>;
  readonly prepare?: (orm: TestOrm) => Promise<void>;
}

const hosts: SqliteHost[] = [{ title: 'better-sqlite3' }];
if (mikroOrmMajor === 7) {
  hosts.push(
    { title: 'better-sqlite3 that returns BigInts', prepare: giveBigInts },
    { title: 'node:sqlite', driverOptions: nodeSqlite },
    { title: 'a driver whose errors have nothing but a message', driverOptions: async dbName => withoutCodes(await nodeSqlite(dbName)) },
  ); // prettier-ignore
}

describe.each(hosts)('on $title', ({ driverOptions, prepare }) => {
  let orm: TestOrm;
  afterEach(() => dropOrm(orm));

  const open = async (dbName: string): Promise<TestOrm> => {
    const options =
      driverOptions === undefined ? {} : { driver: SqliteDriver, driverOptions: await driverOptions(dbName) };
    const opened = await openOrm('sqlite', jobEntities, { dbName, ...options } as never);
    await prepare?.(opened);

    return opened;
  };

  async function create(createSchema = true): Promise<TestOrm> {
    const first = await createOrm('sqlite', jobEntities, { file: true, createSchema: false });
    // Two copies of SQLite in a process don't see each other's locks.
    await closeOrm(first);
    orm = await open(dbNameOf(first));
    if (createSchema) await createTables(orm);

    return orm;
  }

  test('missing tables are reported as such', async () => {
    const jobs = new Jobs({ orm: await create(false) });

    await expect(jobs.submit(step.create({}))).rejects.toThrow(SchemaMissingError);
  });

  test('outbox.add() as the first call does not wait for the connection that its transaction holds', async () => {
    const jobs = new Jobs({ orm: await create() });
    const message = { id: 'first', name: 'order.placed', version: '1', content: '' };

    await orm.em.fork().transactional(em => jobs.outbox.add(em, message));

    expect(await orm.em.fork().execute('select id from durable_outbox_message')).toEqual([{ id: 'first' }]);
  });

  test('a submission waits for another writer of the file', async () => {
    const jobs = new Jobs({ orm: await create() });
    await jobs.submit(step.create({}));
    const other = await open(dbNameOf(orm));
    const [began, mayEnd] = [latch(), latch()];
    const order: string[] = [];
    const writing = other.em.fork().transactional(async em => {
      await em.execute(`update durable_job_queue set updated_at = 0 where name = ''`);
      began.open();
      await mayEnd.opened;
    });
    await began.opened;

    const submitted = jobs.submit(step.create({})).finally(() => order.push('submitted'));
    await turns(100);
    order.push('free');
    mayEnd.open();
    await writing;

    expect(await submitted).toMatchObject({ created: true });
    expect(order).toEqual(['free', 'submitted']);
  });

  test('jobs run, including one whose row was deleted manually and whose id is reused', async () => {
    const log = new Log();
    const jobs = new Jobs({ orm: await create(), logger: log });
    const executor = jobs.executor({ pollInterval: '50ms', handlers: [jobs.handler(step, () => {})] });
    const id = randomUUID();
    await executor.start();

    for (const _ of ['first', 'again']) {
      await jobs.submit(step.create({}, { id }));
      expect(await jobs.scope('').wait(id, { timeout: '30s' })).toMatchObject({ state: 'succeeded' });
      await orm.em.fork().execute('delete from durable_job where id = ?', [id]);
    }

    await executor.stop();
    expect(log.troubles).toEqual([]);
  });
});

async function giveBigInts(orm: TestOrm): Promise<void> {
  const database = (await nativeClientOf(orm.em)) as { defaultSafeIntegers(isOn: boolean): void };
  database.defaultSafeIntegers(true);
}

/** Simulates a driver whose errors have only SQLite's message. */
function withoutCodes(dialect: object): object {
  const { createDriver } = dialect as { createDriver(): Driver };
  return Object.assign(dialect, {
    createDriver: () => {
      const driver = createDriver.call(dialect);
      const acquire = driver.acquireConnection.bind(driver);
      driver.acquireConnection = async () => {
        const connection = await acquire();
        return Object.assign(Object.create(connection) as Connection, {
          executeQuery: (query: unknown) =>
            connection.executeQuery(query).catch((error: unknown) => {
              throw new Error((error as Error).message);
            }),
        });
      };

      return driver;
    },
  });
}

interface Driver {
  acquireConnection(): Promise<Connection>;
}

interface Connection {
  executeQuery(query: unknown): Promise<unknown>;
}
