import { afterEach, describe, expect, test } from '@jest/globals';
import { Migration, Migrator } from '@mikro-orm/migrations';
import fs from 'node:fs';
import { jobMigrations, lockJobTables } from '../../migrations/index.ts';
import { InvalidOptionError, jobEntities } from '../../src/index.ts';
import { schemaDiff } from '../entities/schema-diff.ts';
import {
  createOrm,
  dbNameOf,
  drivers,
  dropOrm,
  openOrm,
  type Driver,
  type OrmOptions,
  type TestOrm,
} from '../support/orm.ts';
import { until } from '../support/until.ts';
import { catalogOf } from './catalog.ts';
import { hostOn, hostWithList } from './host.ts';

type Em = TestOrm['em'];

/** The application, on the tables of 0.1.0. */
let live: TestOrm;
const transactions: Em[] = [];
afterEach(async () => {
  for (const em of transactions.splice(0).filter(each => each.isInTransaction())) await em.rollback();
  await dropOrm(live);
});

async function startApplication(driver: Driver): Promise<void> {
  const migrations = { migrationsList: jobMigrations.slice(0, 3), snapshot: false, silent: true };
  live = await hostWithList(driver, { file: true, migrations });
  await live.migrator.up();
}

async function transactionWith(statement: string): Promise<Em> {
  const em = live.em.fork();
  transactions.push(em);
  await em.begin();
  await em.execute(statement);

  return em;
}

const write = (table: string) => `delete from ${table} where 1 = 0`;

function migrationOf(name: string, ...statements: string[]) {
  class Own extends Migration {
    override up(): void {
      for (const sql of statements) this.addSql(sql);
    }
  }

  return { name, class: Own };
}

describe('on postgresql', () => {
  if (!drivers.includes('postgresql')) return;

  const shipped = async (options: OrmOptions['migrations'] = {}) => {
    return hostOn('postgresql', dbNameOf(live), { migrationsList: jobMigrations, ...options });
  };
  const generated = async (edit = (sql: string) => sql) => {
    const diff = await schemaDiff(await shipped());
    return shipped({ migrationsList: [migrationOf('Generated', lockJobTables(), edit(diff))] });
  };

  /** Until the migration waits, for a lock or between two tries. */
  function untilWaiting(...events: string[]): Promise<void> {
    const sql = `select 1 from pg_stat_activity where datname = current_database() and wait_event in (?)`;
    return until(async () => (await live.em.fork().execute(sql, [events])).length > 0);
  }

  describe.each<[string, () => Promise<TestOrm>]>([
    ['the shipped migrations', shipped],
    ['the shipped migrations without a transaction', () => shipped({ transactional: false })],
    ['a generated migration that starts with lockJobTables()', generated],
  ])('%s', (_, migrating) => {
    test.each([
      ['durable_job', 'durable_outbox_message'],
      ['durable_outbox_message', 'durable_job'],
      ['durable_recurring_job', 'durable_job'],
    ])('no deadlock with a transaction that writes %s and then %s', async (first, second) => {
      await startApplication('postgresql');
      const orm = await migrating();
      const unit = await transactionWith(write(first));

      const migrated = orm.migrator.up();
      await untilWaiting('relation', 'PgSleep');
      await Promise.all([unit.execute(write(second)).then(() => unit.commit()), migrated]);

      expect(await schemaDiff(orm)).toBe('');
    });

    test('the application keeps working while a long reader blocks the migration', async () => {
      await startApplication('postgresql');
      const orm = await migrating();
      const reader = await transactionWith('select 1 from durable_job');

      const migrated = orm.migrator.up();
      await untilWaiting('PgSleep');
      const writer = await transactionWith(`set local lock_timeout = '1ms'`);
      for (const table of ['durable_job', 'durable_job_attempt', 'durable_outbox_message']) {
        await writer.execute(write(table));
      }
      await writer.commit();
      await reader.commit();
      await migrated;

      expect(await schemaDiff(orm)).toBe('');
    });
  });

  test.each<[string, () => Promise<TestOrm>]>([
    ['the shipped migrations', shipped],
    [
      'a generated migration',
      () => generated(sql => sql.replace(/(?<=add (column )?)"ordering_key"/, 'if not exists $&')),
    ],
  ])('indexes that were built concurrently are kept by %s', async (_, migrating) => {
    await startApplication('postgresql');
    const orm = await migrating();
    const indexes = () =>
      live.em.execute(`select 'durable_job_running'::regclass::oid a, 'durable_outbox_message_key'::regclass::oid b`);
    for (const sql of [
      `create index concurrently durable_job_running on durable_job (queue, executor_id) where state = 'running'`,
      `alter table durable_outbox_message add column ordering_key varchar(255) null`,
      `create index concurrently durable_outbox_message_key on durable_outbox_message (ordering_key, created_at) where ordering_key is not null and finished_at is null`,
    ]) {
      await live.em.execute(sql);
    }
    const before = await indexes();

    await orm.migrator.up();

    expect(await indexes()).toEqual(before);
    expect(await schemaDiff(orm)).toBe('');
  });

  test('the statements of the upgrade guide leave the migrations no index to build on jobs and attempts', async () => {
    await startApplication('postgresql');
    const orm = await shipped();
    await orm.migrator.up({ to: jobMigrations[5]!.name });
    const guide = fs.readFileSync(new URL('../../CHANGELOG-1.md', import.meta.url), 'utf8');
    const statements = ['### Upgrade from 0.2', '### Upgrade from 1.1']
      .map(heading => /```sql(.*?)```/s.exec(guide.slice(guide.indexOf(heading)))![1])
      .join('');
    const indexes = `select indexrelid, pg_get_indexdef(indexrelid) from pg_index where indrelid in ('durable_job'::regclass, 'durable_job_attempt'::regclass) order by 1`;
    for (const sql of statements.match(/^(alter|create) [^;]+/gm)!) await live.em.execute(sql);
    const before = await live.em.execute(indexes);

    await orm.migrator.up();

    expect(await live.em.execute(indexes)).toEqual(before);
    const generated = await createOrm('postgresql', jobEntities);
    const [, , expected] = (await catalogOf(generated, 'postgresql').finally(() => dropOrm(generated))) as unknown[];
    expect(((await catalogOf(orm, 'postgresql')) as unknown[])[2]).toEqual(expected);
  });

  test('with `allOrNothing: false`, a migration locks only the tables that it alters', async () => {
    await startApplication('postgresql');
    const orm = await shipped({ allOrNothing: false });
    await transactionWith('select 1 from durable_job');

    expect(await orm.migrator.up({ to: jobMigrations[3]!.name })).toHaveLength(1);
  });

  test('a migration fails rather than wait while an earlier one in its transaction blocks the application', async () => {
    await startApplication('postgresql');
    await live.em.execute('create table shop_order (id int)');
    const earlier = migrationOf('Migration0', 'alter table shop_order add column note text');
    const orm = await shipped({ migrationsList: [earlier, ...jobMigrations] });
    const unit = await transactionWith(write('durable_job'));

    const refused = expect(orm.migrator.up()).rejects.toThrow('Cannot wait for table durable_job');
    await untilWaiting('PgSleep');
    await unit.execute(write('shop_order'));
    await unit.commit();

    await refused;
  });

  test('lockJobTables() locks the tables of a schema, and leaves `lock_timeout` as it was', async () => {
    await startApplication('postgresql');
    await live.em.execute(`create schema "it's"; alter table durable_job set schema "it's"`);
    const em = await transactionWith(`set local lock_timeout = '7s'`);

    await em.execute(lockJobTables("it's"));

    const locks = `select relation::regclass::text as name from pg_locks where mode = 'AccessExclusiveLock' and pid = pg_backend_pid()`;
    expect(await em.execute(locks)).toEqual([{ name: `"it's".durable_job` }]);
    expect(await em.execute('show lock_timeout')).toEqual([{ lock_timeout: '7s' }]);
    expect(() => lockJobTables('')).toThrow(InvalidOptionError);
    await em.rollback();
  });
});

test.each([true, false])('on SQLite, migrations wait for another writer (allOrNothing: %s)', async allOrNothing => {
  await startApplication('sqlite');
  let hasRestarted = false;
  const orm = await openOrm('sqlite', jobEntities, {
    dbName: dbNameOf(live),
    extensions: [Migrator],
    migrations: { migrationsList: jobMigrations, snapshot: false, silent: true, allOrNothing },
    onQuery: sql => ((hasRestarted ||= sql === 'begin'), sql),
  });
  // The other writer is in this process, so it can't commit while SQLite waits synchronously.
  await orm.em.execute('pragma busy_timeout = 1');
  const writer = await transactionWith('create table shop_order (id int)');

  await Promise.all([orm.migrator.up(), until(() => hasRestarted).then(() => writer.commit())]);

  await live.em.execute('drop table shop_order');
  expect(await schemaDiff(orm)).toBe('');
});
