import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { PostgreSqlDriver } from '@mikro-orm/postgresql';
import { SqliteDriver } from '@mikro-orm/sqlite';
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { privileges, rowSecurity, tables } from '../../src/cli/doctor/tables.ts';
import type { Invocation } from '../../src/cli/commands/command.ts';
import { findConfiguration } from '../../src/cli/orm/configuration.ts';
import { jobEntities, Jobs } from '../../src/index.ts';
import { aSubmission } from '../support/builders.ts';
import {
  createOrm,
  createTables,
  dbNameOf,
  drivers,
  dropOrm,
  mikroOrmMajor,
  openOrm,
  postgresUrl,
  type TestOrm,
} from '../support/orm.ts';
import { connectWith, folder, ofClient } from './support/connect-with.ts';

test('PGlite is refused before its data directory is opened', async () => {
  class PgliteDriver extends PostgreSqlDriver {
    override getDependencies(): string[] {
      return ['kysely', '@electric-sql/pglite'];
    }

    override connect(): never {
      throw new Error('the data directory was opened');
    }
  }

  await expect(connectWith({ driver: PgliteDriver, dbName: './data' })).rejects.toMatchObject({
    exitCode: 3,
    message: expect.stringMatching(/doesn't support PGlite.*dashboard/s),
  });
});

test('an error from loading the configuration loses its colour codes', async () => {
  const config = path.join(folder, 'coloured.cjs');
  fs.writeFileSync(config, String.raw`throw new Error('Bad \u001b[36m@mikro-orm/cli\u001b[39m version');`);

  await expect(findConfiguration({ config }, folder)).rejects.toMatchObject({
    exitCode: 3,
    message: expect.stringContaining('Bad @mikro-orm/cli version'),
  });
});

test('a libSQL server counts as remote, and gets no pragma that it would reject', async () => {
  const dbName = path.join(folder, 'replica.db');
  const syncUrl = 'libsql://shop.example.org?authToken=secret';

  // The SQLite driver ignores `syncUrl`, so nothing connects to that address.
  const { database, orm } = await connectWith({ driver: SqliteDriver, dbName, ...ofClient({ syncUrl }) });

  expect(database).toEqual({ name: 'replica.db', host: 'shop.example.org', isLocal: false });
  expect(await orm.em.getConnection().execute('pragma query_only')).toEqual([{ query_only: 0 }]);
});

if (drivers.includes('postgresql')) {
  describe('on PostgreSQL', onPostgresql);
}

function onPostgresql(): void {
  let shop: TestOrm;
  let dbName: string;
  const server = () => ({ driver: PostgreSqlDriver, clientUrl: postgresUrl() });
  const urlWith = (search = '') => Object.assign(new URL(postgresUrl()), { pathname: dbName, search }).href;
  const searchPath = '-c search_path=staging';

  beforeAll(async () => {
    shop = await createOrm('postgresql', jobEntities);
    dbName = dbNameOf(shop);
    await new Jobs({ orm: shop }).submit(aSubmission({ id: 'public' }));
    const staging = await openOrm('postgresql', jobEntities, { dbName, schema: 'staging' });
    await createTables(staging);
    await new Jobs({ orm: staging }).submit(aSubmission({ id: 'staging' }));
  });
  afterAll(() => dropOrm(shop));

  const cases: ReadonlyArray<readonly [string, string, () => Parameters<typeof connectWith>]> = [
    ['MIKRO_ORM_DB_NAME', 'public', () => [server(), { MIKRO_ORM_DB_NAME: dbName }]],
    ['MIKRO_ORM_CLIENT_URL', 'public', () => [{ driver: PostgreSqlDriver }, { MIKRO_ORM_CLIENT_URL: urlWith() }]],
    ['MIKRO_ORM_SCHEMA', 'staging', () => [{ ...server(), dbName }, { MIKRO_ORM_SCHEMA: 'staging' }]],
    [
      'both a variable and an option',
      mikroOrmMajor === 6 ? 'staging' : 'public',
      () => [{ ...server(), dbName, schema: 'public' }, { MIKRO_ORM_SCHEMA: 'staging' }],
    ],
    [
      'preferEnvVars',
      'staging',
      () => [{ ...server(), dbName, schema: 'public', preferEnvVars: true }, { MIKRO_ORM_SCHEMA: 'staging' }],
    ],
    ['a schema in clientUrl', 'staging', () => [{ ...server(), clientUrl: urlWith('schema=staging') }]],
    ['a metadata cache', 'public', () => [{ ...server(), dbName, metadataCache: { enabled: true } }]],
    ['PGOPTIONS', 'staging', () => [{ ...server(), dbName }, { PGOPTIONS: searchPath }]],
    [
      'a connection string',
      'public',
      () => [{ ...server(), dbName: 'unused', ...ofClient({ connectionString: urlWith() }) }],
    ],
    [
      'a connection string with options',
      'staging',
      () => [{ ...server(), dbName, ...ofClient({ connectionString: urlWith(`options=${searchPath}`) }) }],
    ],
    [
      'client options from a function',
      'public',
      () => [{ ...server(), dbName: 'unused', ...ofClient(() => ({ connectionString: urlWith() })) }],
    ],
  ];

  test.each(cases)('with %s, a command reads the schema %s and cannot write', async (_, schema, given) => {
    const { jobs, orm, database } = await connectWith(...given());

    expect((await jobs.admin.list()).jobs.map(({ id }) => id)).toEqual([schema]);
    expect(database.name).toBe(dbName);
    await expect(orm.em.getConnection().execute('delete from durable_job')).rejects.toThrow('read-only');
  });

  test('the host is the one that the client connects to', async () => {
    const options = { ...server(), dbName, host: 'unused.invalid', ...ofClient({ connectionString: urlWith() }) };

    expect((await connectWith(options)).database).toMatchObject({ host: new URL(postgresUrl()).hostname });
  });

  test('doctor examines the tables that search_path leads to', async () => {
    const call = (await connectWith({ ...server(), dbName }, { PGOPTIONS: searchPath })) as unknown as Invocation;
    expect(await tables.run(call)).toEqual([]);

    await shop.em.fork().execute('drop index staging.durable_job_claim');
    expect(await tables.run(call)).toMatchObject([
      { problem: expect.stringContaining('Missing: index durable_job_claim.') },
    ]);
  });

  test('doctor names a table whose rows are all hidden from its role by row-level security', async () => {
    const user = `relay_${randomUUID().replaceAll('-', '')}`;
    const run = (sql: string) => shop.em.fork().execute(sql);
    await run(`create role ${user} login password 'secret'`);
    await run('alter table durable_outbox_message enable row level security');

    try {
      const call = (await connectWith({ ...server(), dbName, user, password: 'secret' })) as unknown as Invocation;
      const [finding] = await rowSecurity.run(call);
      expect(finding!.problem).toContain(`hides all rows of durable_outbox_message from role ${user}`);

      await run(finding!.remedy![0]!);
      expect(await rowSecurity.run(call)).toEqual([]);
    } finally {
      await run('alter table durable_outbox_message disable row level security');
      await run(`drop owned by ${user}; drop role ${user}`);
    }
  });

  test('doctor only advises a role that has no access to stored dead letters', async () => {
    const user = `app_${randomUUID().replaceAll('-', '')}`;
    const run = (sql: string) => shop.em.fork().execute(sql);
    await run(`create role ${user} login password 'secret'`);
    await run(`grant all on all tables in schema public to ${user}; revoke all on durable_inbox_content from ${user}`);
    await run('alter table durable_inbox_content enable row level security');

    try {
      const call = (await connectWith({ ...server(), dbName, user, password: 'secret' })) as unknown as Invocation;
      const all = async () => [
        ...(await tables.run(call)),
        ...(await privileges.run(call)),
        ...(await rowSecurity.run(call)),
      ];
      const advice = await all();
      expect(advice).toMatchObject([
        { level: 'advice', problem: expect.stringContaining('privileges on durable_inbox_content') },
        { level: 'advice', problem: expect.stringContaining('hides all rows of durable_inbox_content') },
      ]);

      for (const statement of advice.flatMap(({ remedy }) => remedy!)) await run(statement);
      expect(await all()).toEqual([]);
    } finally {
      await run('alter table durable_inbox_content disable row level security');
      await run(`drop owned by ${user}; drop role ${user}`);
    }
  });

  test('doctor reports to a role that does not own the tables only the CHECK constraints that are missing', async () => {
    const user = `reader_${randomUUID().replaceAll('-', '')}`;
    const run = (sql: string) => shop.em.fork().execute(sql);
    await run(`create role ${user} login password 'secret'`);
    await run(`grant select, insert, update, delete on all tables in schema public to ${user}`);

    try {
      const call = (await connectWith({ ...server(), dbName, user, password: 'secret' })) as unknown as Invocation;
      expect(await tables.run(call)).toEqual([]);

      const [check] = await run(`select conrelid::regclass::text as owner, conname as name from pg_constraint
        where contype = 'c' and connamespace = 'public'::regnamespace order by 1, 2`);
      await run(`alter table ${check!.owner} drop constraint ${check!.name}`);
      const [finding] = await tables.run(call);
      expect(finding!.problem.replaceAll('"', '').match(/add constraint \w+/g)).toEqual([
        `add constraint ${check!.name}`,
      ]);
    } finally {
      await run(`drop owned by ${user}; drop role ${user}`);
    }
  });
}
