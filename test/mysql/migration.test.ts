import { afterEach, describe, expect, test } from '@jest/globals';
import { Migration, Migrator } from '@mikro-orm/migrations';
import { jobMigrations } from '../../migrations/index.ts';
import { jobEntities } from '../../src/index.ts';
import { aJob, insert } from '../entities/rows.ts';
import { schemaDiff } from '../entities/schema-diff.ts';
import { catalogOf } from '../migrations/catalog.ts';
import { createMigration, run } from '../migrations/create-migration.ts';
import { hostOn, hostWithFolder, hostWithList, removeFolder, temporaryFolder } from '../migrations/host.ts';
import { createUser } from '../support/mysql.ts';
import { createOrm, createTables, dbNameOf, drivers, dropOrm, isMysql, openOrm, type TestOrm } from '../support/orm.ts';

const opened: TestOrm[] = [];
afterEach(async () => {
  for (const orm of opened.splice(0)) await dropOrm(orm);
});

async function kept(opening: Promise<TestOrm>): Promise<TestOrm> {
  opened.push(await opening);
  return opening;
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

      expect(ran.at(-1)!.name).toBe('Migration20261130000009_durable_mysql');
      expect(await orm.em.execute('select name from mikro_orm_migrations')).toHaveLength(jobMigrations.length);
      expect(await catalogOf(orm, driver)).toEqual(await expectedCatalog());
      expect(await orm.em.execute('select id from durable_job')).toEqual([{ id: 'job-1' }]);
    },
  );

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
