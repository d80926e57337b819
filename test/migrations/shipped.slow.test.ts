import { afterEach, describe, expect, test } from '@jest/globals';
import {
  BigIntType,
  EntityCaseNamingStrategy,
  MongoNamingStrategy,
  SmallIntType,
  StringType,
  TextType,
  Type,
} from '@mikro-orm/core';
import * as shipped from '../../migrations/index.ts';
import { jobEntities } from '../../src/entities/index.ts';
import { onMetadata } from '../adapter/tables/schemas.ts';
import { needsMigration, schemaDiff } from '../entities/schema-diff.ts';
import { ShoutingNamingStrategy } from '../entities/shouting-naming-strategy.ts';
import {
  createOrm,
  dbNameOf,
  drivers,
  dropOrm,
  forEachDriver,
  isMysql,
  mikroOrmMajor,
  openOrm,
  type Driver,
  type TestOrm,
} from '../support/orm.ts';
import { catalogOf } from './catalog.ts';
import { hostWithList } from './host.ts';

let orm: TestOrm;
afterEach(() => dropOrm(orm));

forEachDriver(driver => {
  test('the shipped migrations create exactly the schema that the entities describe', async () => {
    orm = await hostWithList(driver);
    const generated = await createOrm(driver, jobEntities);

    await orm.migrator.up();

    expect(await catalogOf(orm, driver)).toEqual(await catalogOf(generated, driver));
    await dropOrm(generated);
  });

  test('after the shipped migrations, neither `schema:update` nor `migration:create` finds a change', async () => {
    orm = await hostWithList(driver);
    expect(await needsMigration(orm)).toBe(true);

    await orm.migrator.up();

    expect(await schemaDiff(orm)).toBe('');
    expect(await needsMigration(orm)).toBe(false);
  });

  test.each([
    { name: 'EntityCaseNamingStrategy', namingStrategy: EntityCaseNamingStrategy },
    { name: 'MongoNamingStrategy', namingStrategy: MongoNamingStrategy },
    { name: 'a strategy that names everything', namingStrategy: ShoutingNamingStrategy },
  ])('no schema change is found with $name either', async ({ namingStrategy }) => {
    orm = await hostWithList(driver, { namingStrategy });

    await orm.migrator.up();

    expect(await schemaDiff(orm)).toBe('');
    expect(await needsMigration(orm)).toBe(false);
  });

  describe.each<[string, Record<string, new () => Type<unknown, unknown>>]>([
    ['strings to text', { string: TextType }],
    ['varchar to text', { string: TextType, varchar: TextType }],
    ['every other type', { text: StringType, integer: BigIntType, boolean: SmallIntType, bigint: SmallIntType }],
  ])('with a `getMappedType` that maps %s', (_, types) => {
    const discovery = { getMappedType: (name: string) => types[name] && Type.getType(types[name]) };

    test('the entities describe the shipped tables', async () => {
      orm = await hostWithList(driver, { discovery });
      const generated = await createOrm(driver, jobEntities, { discovery });

      await orm.migrator.up();

      expect(await schemaDiff(orm)).toBe('');
      expect(await catalogOf(generated, driver)).toEqual(await catalogOf(orm, driver));
      await dropOrm(generated);
    });
  });

  if (driver === 'postgresql') {
    test('columns that a type mapping has made `text` are converted only without the mapping', async () => {
      const getMappedType = (name: string) => (name === 'string' ? Type.getType(TextType) : undefined);
      orm = await createOrm(driver, jobEntities, { discovery: { getMappedType } });
      await orm.em.execute('alter table durable_job alter column id type text, alter column queue type text');
      await orm.em.execute('alter table durable_job_statistics alter column executor_id type text');

      expect(await schemaDiff(orm)).toBe('');
      expect(await schemaDiff(await openOrm(driver, jobEntities, { dbName: dbNameOf(orm) }))).toContain('varchar(128)');
    });
  }

  test('the shipped migrations run once', async () => {
    orm = await hostWithList(driver);
    const first = await orm.migrator.up();

    expect(first.map(({ name }) => name)).toEqual(shipped.jobMigrations.map(({ name }) => name));
    expect(await orm.migrator.up()).toEqual([]);
  });

  test('reverted migrations leave nothing behind and can run again', async () => {
    orm = await hostWithList(driver);
    await orm.migrator.up();

    await orm.migrator.down({ to: 0 });

    expect(await tables(orm, driver)).toEqual([]);
    await orm.migrator.up();
    expect(await schemaDiff(orm)).toBe('');
  });

  // On MySQL, one migration creates all tables and skips those that exist: see test/mysql/migration.test.ts.
  if (isMysql(driver)) return;

  test('reverting the steps deletes the member lists of batches, and no other dependency', async () => {
    orm = await hostWithList(driver);
    await orm.migrator.up();
    await orm.em.execute(`insert into durable_job_dependency values ('h', 'batch 1', 'a'), ('h', 'batch-1', 'a')`);

    await orm.migrator.down({ to: 'Migration20261130000007_durable_limits' });

    expect(await orm.em.execute('select job_id from durable_job_dependency')).toEqual([{ job_id: 'batch-1' }]);
  });

  test("if the tables already exist, the migrations fail with the database's error and change nothing", async () => {
    orm = await hostWithList(driver);
    await orm.schema.execute(await orm.schema.getCreateSchemaSQL({ wrap: false }));
    const before = await catalogOf(orm, driver);

    await expect(orm.migrator.up()).rejects.toThrow(/durable_job.* already exists/);

    expect(await catalogOf(orm, driver)).toEqual(before);
    expect(await orm.em.execute('select name from mikro_orm_migrations')).toEqual([]);
  });
});

test("a migration's name is its class name, and the names sort in list order", async () => {
  orm = await hostWithList(drivers[0]!);
  const names = shipped.jobMigrations.map(({ name }) => name);

  expect(names).toEqual(shipped.jobMigrations.map(migration => migration.class.name));
  expect(names).toEqual([...names].sort());
  expect(Object.keys(shipped)).toEqual(expect.arrayContaining(names));
});

if (drivers.includes('postgresql')) {
  test.each(['jobs', 'Mixed Case'])(
    "the tables are created in the application's schema %p and reverted there",
    async schema => {
      orm = await hostWithList('postgresql', { schema });

      await orm.migrator.up();

      expect(await tables(orm, 'postgresql')).toEqual(Array(jobEntities.length).fill(schema));
      expect(await schemaDiff(orm)).toBe('');
      expect(await needsMigration(orm)).toBe(false);
      await orm.migrator.down({ to: 0 });
      expect(await tables(orm, 'postgresql')).toEqual([]);
    },
  );

  test("the entities' own schema takes precedence over the application's", async () => {
    orm = await hostWithList('postgresql', { ...onMetadata(meta => (meta.schema = 'jobs')), schema: 'app' });

    await orm.migrator.up();

    expect(await tables(orm, 'postgresql')).toEqual(Array(jobEntities.length).fill('jobs'));
    expect(await schemaDiff(orm)).toBe('');
  });
}

if (drivers.includes('postgresql') && mikroOrmMajor === 7) {
  test('the tables follow the schema that the migrator is run in', async () => {
    orm = await hostWithList('postgresql');
    await orm.em.execute('create schema tenant');

    await orm.migrator.up({ schema: 'tenant' } as object);

    expect(await tables(orm, 'postgresql')).toEqual(Array(jobEntities.length).fill('tenant'));
  });
}

/** The schema of each table; on SQLite, which has none, the table itself. */
async function tables(orm: TestOrm, driver: Driver): Promise<unknown[]> {
  const rows: { place: string }[] = await orm.em.execute(
    driver === 'sqlite'
      ? `select name as place from sqlite_master where type = 'table' and name like 'durable%'`
      : `select table_schema as place from information_schema.tables where table_name like 'durable%'
         ${isMysql(driver) ? 'and table_schema = database()' : ''}`,
  );

  return rows.map(({ place }) => place);
}
