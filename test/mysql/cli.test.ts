import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { MariaDbDriver } from '@mikro-orm/mariadb';
import { MySqlDriver } from '@mikro-orm/mysql';
import { shownTo } from '../../src/admin/operator/shown/shown-to.ts';
import type { Invocation } from '../../src/cli/commands/command.ts';
import { mysqlPrivileges, mysqlTables, storage, supportedServer } from '../../src/cli/doctor/mysql.ts';
import { jobEntities, Jobs } from '../../src/index.ts';
import { connectWith, ofClient } from '../cli/support/connect-with.ts';
import { aSubmission } from '../support/builders.ts';
import { createUser, mysqlUrl } from '../support/mysql.ts';
import { createOrm, dbNameOf, drivers, dropOrm, isMysql, mikroOrmMajor, type TestOrm } from '../support/orm.ts';

describe.each(drivers.filter(isMysql))('on %s', driver => {
  let shop: TestOrm;
  let tenant: TestOrm;
  const server = () => ({ driver: driver === 'mysql' ? MySqlDriver : MariaDbDriver, clientUrl: mysqlUrl(driver) });
  const ofShop = (options: object = {}) => ({ ...server(), dbName: dbNameOf(shop), ...options });
  const invocationWith = async (options: object) => {
    const connected = await connectWith(ofShop(options));
    const reader = { redact: 'secrets', scopes: 'all', mayReadPayloads: true, mayReadMessages: true } as const;
    return { ...connected, shown: shownTo(reader, connected.jobs) } as unknown as Invocation;
  };

  beforeAll(async () => {
    shop = await createOrm(driver, jobEntities);
    tenant = await createOrm(driver, jobEntities);
    for (const orm of [shop, tenant]) await new Jobs({ orm }).submit(aSubmission({ id: dbNameOf(orm) }));
  });
  afterAll(async () => {
    for (const orm of [shop, tenant]) await dropOrm(orm);
  });

  test.each<[string, (name: string) => Parameters<typeof connectWith>]>([
    ['dbName', dbName => [ofShop({ dbName })]],
    ['clientUrl', name => [{ ...server(), clientUrl: `${mysqlUrl(driver)}/${name}` }]],
    ['MIKRO_ORM_DB_NAME', name => [server(), { MIKRO_ORM_DB_NAME: name }]],
    ['schema', schema => [ofShop({ schema })]],
    ['a schema in clientUrl', name => [ofShop({ clientUrl: `${mysqlUrl(driver)}/${dbNameOf(shop)}?schema=${name}` })]],
    ['driverOptions', database => [ofShop(ofClient({ database }))]],
  ])('the CLI reads and names the database that %s selects', async (_, argumentsFor) => {
    const name = dbNameOf(tenant);

    const connected = await connectWith(...argumentsFor(name));

    expect(await connected.jobs.get(name)).toMatchObject({ id: name });
    expect(connected.database).toMatchObject({ name, host: new URL(mysqlUrl(driver)).hostname });
    expect(await mysqlTables.run(connected as unknown as Invocation)).toEqual([]);
  });

  test("a read-only command can't write, has a time limit, and keeps the application's connection set-up", async () => {
    const sql = 'set @own = 1';
    const onCreateConnection = (connection: { executeQuery(query: object): Promise<unknown> }) =>
      connection.executeQuery({ sql, parameters: [] });
    const afterCreate = (client: { query(sql: string, done: unknown): void }, done: unknown) => client.query(sql, done);
    const { orm, jobs } = await connectWith(
      ofShop(mikroOrmMajor === 6 ? { pool: { afterCreate } } : { onCreateConnection }),
    );
    const limit = driver === 'mysql' ? '@@max_execution_time = 10000' : '@@max_statement_time = 10';

    await expect(orm.em.getConnection().execute('delete from durable_job')).rejects.toThrow(/READ ONLY/);
    await expect(jobs.submit(aSubmission())).rejects.toThrow(/READ ONLY/);
    expect(await orm.em.getConnection().execute(`select id from durable_job where @own and ${limit}`)).toHaveLength(1);
  });

  test('an unknown database is a connection error', async () => {
    await expect(connectWith(ofShop({ dbName: 'no_such_shop' }))).rejects.toMatchObject({
      exitCode: 3,
      message: expect.stringContaining("Unknown database 'no_such_shop'"),
    });
  });

  test('doctor reports a setting that the library refuses', async () => {
    const invocation = await invocationWith(ofClient({ bigNumberStrings: true }));

    expect(await supportedServer.run(await invocationWith({}))).toEqual([]);
    expect(await supportedServer.run(invocation)).toEqual([
      { level: 'broken', problem: expect.stringContaining('Remove `bigNumberStrings`') },
    ]);
  });

  test('doctor prints the grants that a user lacks, and finds nothing after them', async () => {
    const withheld: Record<string, string> = { durable_job: 'select, insert, update', durable_job_key: 'delete' };
    const user = await createUser(
      driver,
      jobEntities.map(({ meta }) => `${withheld[meta.tableName] ?? 'all'} on ${dbNameOf(shop)}.${meta.tableName}`),
    );
    const invocation = await invocationWith(user.options);

    const [finding] = await mysqlPrivileges.run(invocation);

    expect(await mysqlTables.run(invocation)).toEqual([]);
    expect(finding!.remedy!.toSorted()).toEqual(
      ['durable_job_key', 'durable_job'].map(
        table => `grant select, insert, update, delete on \`${table}\` to '${user.options.user}'@'%'`,
      ),
    );
    for (const grant of finding!.remedy!) await shop.em.execute(grant);
    expect(await mysqlPrivileges.run(invocation)).toEqual([]);
    await user.drop();
  });

  test('doctor only advises a user who has no privileges on stored dead letters', async () => {
    const granted = jobEntities.map(({ meta }) => meta.tableName).filter(table => table !== 'durable_inbox_content');
    const user = await createUser(
      driver,
      granted.map(table => `all on ${dbNameOf(shop)}.${table}`),
    );
    const invocation = await invocationWith(user.options);

    expect([...(await mysqlTables.run(invocation)), ...(await storage.run(invocation))]).toEqual([]);
    expect(await mysqlPrivileges.run(invocation)).toMatchObject([
      { level: 'advice', remedy: [expect.stringContaining('on `durable_inbox_content`')] },
    ]);
    await user.drop();
  });

  test("doctor's statements repair the engine and the collation of a table", async () => {
    await tenant.em.execute('alter table durable_job convert to character set utf8mb4 collate utf8mb4_general_ci');
    await tenant.em.execute('alter table durable_executor engine = MyISAM');
    const invocation = await invocationWith({ schema: dbNameOf(tenant) });

    const findings = await storage.run(invocation);
    for (const statement of findings.flatMap(({ remedy }) => remedy!)) await shop.em.execute(statement);

    expect(findings.map(({ problem }) => problem).toSorted()).toEqual([
      'Table durable_executor uses the MyISAM engine. Transactions and row locks need InnoDB.',
      'Table durable_job uses the collation utf8mb4_general_ci, so different ids and names can be equal.',
    ]);
    expect(await storage.run(invocation)).toEqual([]);
    expect((await new Jobs({ orm: tenant }).health()).checks.schema.status).toBe('ok');
  });
});
