import { afterEach, describe, expect, test } from '@jest/globals';
import { Migration, Migrator } from '@mikro-orm/migrations';
import { jobMigrations } from '../../migrations/index.ts';
import { jobEntities } from '../../src/index.ts';
import { aJob, anAttempt, aRecurringJob, insert } from '../entities/rows.ts';
import { schemaDiff } from '../entities/schema-diff.ts';
import { catalogOf } from '../migrations/catalog.ts';
import { createMigration, run } from '../migrations/create-migration.ts';
import { hostOn, hostWithFolder, hostWithList, removeFolder, temporaryFolder } from '../migrations/host.ts';
import { createUser } from '../support/mysql.ts';
import { createOrm, createTables, dbNameOf, drivers, dropOrm, isMysql, openOrm, type TestOrm } from '../support/orm.ts';
import { until } from '../support/until.ts';

const opened: TestOrm[] = [];
afterEach(async () => {
  for (const orm of opened.splice(0)) await dropOrm(orm);
});

async function kept(opening: Promise<TestOrm>): Promise<TestOrm> {
  opened.push(await opening);
  return opening;
}

/** Each transaction holds another connection of the pool. */
async function lockTimeoutsOf(orm: TestOrm, connections: number): Promise<number[]> {
  const forks = Array.from({ length: connections }, () => orm.em.fork());
  await Promise.all(forks.map(em => em.begin()));
  const results = await Promise.all(forks.map(em => em.execute('select @@lock_wait_timeout as seconds')));
  await Promise.all(forks.map(em => em.rollback()));

  return results.map(([row]) => Number(row!.seconds));
}

describe.each(drivers.filter(isMysql))('on %s', driver => {
  const expectedCatalog = async () => catalogOf(await kept(createOrm(driver, jobEntities)), driver);

  test('the shipped migration creates the tables of the entities, with binary texts and signed numbers', async () => {
    const orm = await kept(hostWithList(driver));

    await orm.migrator.up();

    expect(await catalogOf(orm, driver)).toEqual(await expectedCatalog());
    expect(await schemaDiff(orm)).toBe('');
    expect(
      await orm.em.execute(
        `select distinct collation_name as name from information_schema.columns
         where table_schema = database() and table_name like 'durable%'
           and (collation_name is not null or column_type like '%unsigned%')`,
      ),
    ).toEqual([{ name: driver === 'mysql' ? 'utf8mb4_0900_bin' : 'utf8mb4_nopad_bin' }]);
  });

  test("the application's and the database's character set and collation don't change the tables", async () => {
    const options = { charset: 'latin1', collate: 'latin1_swedish_ci' };
    const folder = temporaryFolder();
    const shipped = await kept(hostWithList(driver, options));
    const generated = await kept(hostWithFolder(driver, folder, options));
    const created = await kept(createOrm(driver, jobEntities, { ...options, createSchema: false }));
    for (const orm of [shipped, generated, created]) await orm.em.execute('alter database character set latin1');

    await shipped.migrator.up();
    await run(generated, (await createMigration(generated)).diff.up);
    await createTables(created);

    const expected = await expectedCatalog();
    for (const orm of [shipped, generated, created]) {
      expect(await catalogOf(orm, driver)).toEqual(expected);
      expect(await schemaDiff(orm)).toBe('');
    }
    expect((await createMigration(generated)).fileName).toBe('');
    removeFolder(folder);
  });

  test.each([{}, { allOrNothing: false }, { transactional: false }])(
    'a migration that failed halfway can run again, and keeps the rows, with the options %j',
    async options => {
      const orm = await kept(hostWithList(driver));
      const migrations = { ...options, migrationsList: jobMigrations };
      const user = await createUser(driver, [
        `all on ${dbNameOf(orm)}.mikro_orm_migrations`,
        `create on ${dbNameOf(orm)}.durable_job`,
      ]);
      const restricted = await openOrm(driver, jobEntities, {
        ...user.options,
        dbName: dbNameOf(orm),
        extensions: [Migrator],
        migrations: { ...migrations, snapshot: false, silent: true },
      });

      await expect(restricted.migrator.up()).rejects.toThrow(/CREATE command denied .*durable_job_attempt/);
      await user.drop();
      await insert(orm, 'durable_job', aJob());
      const ran = await (await hostOn(driver, dbNameOf(orm), migrations)).migrator.up();

      expect(ran.map(({ name }) => name)).toContain('Migration20261130000009_durable_mysql');
      expect(await orm.em.execute('select name from mikro_orm_migrations')).toHaveLength(jobMigrations.length);
      expect(await catalogOf(orm, driver)).toEqual(await expectedCatalog());
      expect(await orm.em.execute('select id from durable_job')).toEqual([{ id: 'job-1' }]);
    },
  );

  describe('an upgrade from 1.1', () => {
    async function application(): Promise<TestOrm> {
      const orm = await kept(hostWithList(driver));
      await orm.migrator.up({ to: 'Migration20261130000009_durable_mysql' });
      // MySQL 9 rebuilds an empty table instead of adding a column instantly, so each altered table gets a row.
      await insert(orm, 'durable_job', aJob());
      await insert(orm, 'durable_job_attempt', anAttempt());
      await insert(orm, 'durable_recurring_job', aRecurringJob());

      return orm;
    }

    test.each([{}, { transactional: false }])(
      'rebuilds no table on a busy pool, with the options %j',
      async options => {
        const orm = await hostOn(driver, dbNameOf(await application()), { ...options, migrationsList: jobMigrations });
        const catalog = driver === 'mysql' ? 'innodb_tables' : 'innodb_sys_tables';
        const tablespaces = `select name, space from information_schema.${catalog}
          where name like concat(database(), '/%') and name not like '%/durable_inbox_content' order by 1`;
        const before = await orm.em.execute(tablespaces);
        let isMigrated = false;
        const traffic = Array.from({ length: 12 }, async () => {
          while (!isMigrated) await orm.em.execute('select id from durable_job');
        });

        await Promise.all([orm.migrator.up().finally(() => (isMigrated = true)), ...traffic]);

        expect(before.length).toBeGreaterThanOrEqual(jobEntities.length);
        expect(await orm.em.execute(tablespaces)).toEqual(before);
        expect(await catalogOf(orm, driver)).toEqual(await expectedCatalog());
        const timeouts = await Promise.all(traffic.map(() => orm.em.execute('select @@lock_wait_timeout as seconds')));
        expect(new Set(timeouts.map(([row]) => row!.seconds)).size).toBe(1);
      },
    );

    test('fails instead of blocking the application behind a long transaction, and can run again', async () => {
      const orm = await application();
      const waiting = `select 1 from information_schema.processlist where db = database() and state like '%metadata lock'`;

      await orm.em.fork().transactional(async reader => {
        await reader.execute('select 1 from durable_job_attempt');
        const failed = expect(orm.migrator.up()).rejects.toThrow('Lock wait timeout exceeded');
        await until(async () => (await reader.execute(waiting)).length > 0);
        await orm.em.getConnection().execute('delete from durable_job_attempt');
        await failed;
      });
      expect(await orm.em.execute('select subject from durable_job')).toEqual([{ subject: null }]);
      if (driver === 'mariadb') expect(await lockTimeoutsOf(orm, 10)).not.toContain(5);
      await (await hostOn(driver, dbNameOf(orm), { migrationsList: jobMigrations })).migrator.up();

      expect(await catalogOf(orm, driver)).toEqual(await expectedCatalog());
    });

    test.each([{ transactional: false }, ...(driver === 'mariadb' ? [{}] : [])])(
      'restores the lock timeout after a failure, with the options %j',
      async options => {
        const orm = await openOrm(driver, jobEntities, {
          dbName: dbNameOf(await application()),
          pool: { min: 0, max: 2 },
          extensions: [Migrator],
          migrations: { ...options, migrationsList: jobMigrations, snapshot: false, silent: true },
        });
        await orm.em.execute('drop table durable_recurring_job');

        await expect(orm.migrator.up()).rejects.toThrow("durable_recurring_job' doesn't exist");

        expect(await lockTimeoutsOf(orm, 2)).not.toContain(5);
      },
    );

    test("alters the tables of the configured schema, not those of the connection's database", async () => {
      const [tenant, other] = [await application(), await application()];
      const before = await catalogOf(other, driver);
      const orm = await openOrm(driver, jobEntities, {
        dbName: dbNameOf(other),
        schema: dbNameOf(tenant),
        extensions: [Migrator],
        migrations: { migrationsList: jobMigrations, snapshot: false, silent: true },
      });

      await orm.migrator.up();

      expect(await catalogOf(tenant, driver)).toEqual(await expectedCatalog());
      expect(await catalogOf(other, driver)).toEqual(before);
    });
  });

  test("the application's later migrations run in the same call, and all can be reverted", async () => {
    class Own extends Migration {
      override up = () => this.addSql(`insert into durable_job_queue (name, paused, updated_at) values ('mail', 1, 1)`);
      override down = () => this.addSql('delete from durable_job_queue');
    }
    const migrationsList = [...jobMigrations, { name: 'Migration20270101000000', class: Own }];
    const orm = await kept(hostWithList(driver, { migrations: { migrationsList, snapshot: false, silent: true } }));

    await orm.migrator.up();
    expect(await orm.em.execute('select name from durable_job_queue')).toEqual([{ name: 'mail' }]);
    await orm.migrator.down({ to: 0 });

    expect(await catalogOf(orm, driver)).toEqual([[], [], []]);
    expect(await orm.em.execute('select name from mikro_orm_migrations')).toEqual([]);
  });
});
