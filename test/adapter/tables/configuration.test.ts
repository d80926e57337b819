import { afterEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import pg from 'pg';
import { sha256 } from '../../../src/core/basics/text.ts';
import { Job, jobEntities } from '../../../src/entities/index.ts';
import { Jobs } from '../../../src/jobs.ts';
import { schemaDiff } from '../../entities/schema-diff.ts';
import {
  closeOrm,
  createOrm,
  createTables,
  dbNameOf,
  drivers,
  dropOrm,
  mikroOrmMajor,
  openOrm,
  postgresUrl,
  type OrmOptions,
  type TestOrm,
} from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { countIn, createTablesIn, mail, onMetadata, runBoth } from './schemas.ts';

let orm: TestOrm;
afterEach(() => dropOrm(orm));

describe('on postgresql', () => {
  if (!drivers.includes('postgresql')) return;

  describe('an application whose role has a `search_path` of its own', () => {
    test('stores its jobs in the schema of its other entities, whatever `public` contains', async () => {
      orm = await createOrm('postgresql', jobEntities);

      await asRole(async shop => {
        await createTables(shop);

        expect(await runBoth(new Jobs({ orm: shop, notifications: false }), shop.em)).toEqual([
          'succeeded',
          'succeeded',
        ]);
        expect(await shop.em.fork().count(Job, {})).toBe(2);
        expect(await countIn(orm, 'public')).toEqual([0]);
      });
    });

    test("notifies only its own schema's channel, and `public` keeps the channel of earlier versions", async () => {
      orm = await createOrm('postgresql', jobEntities);

      await asRole(async (shop, schema) => {
        await createTables(shop);
        const [own, others] = [await heardFrom(schema), await heardFrom('public')];

        await new Jobs({ orm: shop }).submit(mail.create({}));
        await until(() => own.heard.length > 0);
        expect(others.heard).toEqual([]);

        await new Jobs({ orm }).submit(mail.create({}));
        await until(() => others.heard.length > 0);
        expect(own.heard).toHaveLength(1);

        await Promise.all([own.client.end(), others.client.end()]);
      });
    });
  });

  test('the schema in a connection string is known before the first connection', async () => {
    orm = await createOrm('postgresql', jobEntities);
    const options = { dbName: dbNameOf(orm), clientUrl: `${urlOf(dbNameOf(orm))}?schema=app` } as never;
    await orm.em.execute('create schema app');
    const deployment = await openOrm('postgresql', jobEntities, options);
    await deployment.em.execute('select 1');
    await createTables(deployment);
    const app = await openOrm('postgresql', jobEntities, options);

    expect(await runBoth(new Jobs({ orm: app, notifications: false }), app.em)).toEqual(['succeeded', 'succeeded']);
    expect(await countIn(orm, 'app', 'public')).toEqual([2, 0]);
  });

  test.each(['jobs', 'main', 'public'])(
    'the entities’ own schema %p wins over those of the configuration and of a fork',
    async schema => {
      orm = await createOrm('postgresql', jobEntities, {
        ...onMetadata(meta => (meta.schema = schema)),
        schema: 'app',
      });
      const jobs = new Jobs({ orm, notifications: false });

      await jobs.submit(mail.create({}));
      await orm.em.fork({ schema: 'tenant_a' }).transactional(em => jobs.stage(em, mail.create({})));

      expect(await countIn(orm, schema)).toEqual([2]);
    },
  );

  test('with a wildcard schema a stage goes to the fork’s schema, and everything else to the configuration’s', async () => {
    const wildcard = { ...onMetadata(meta => (meta.schema = '*')), schema: 'app' };
    orm = await createOrm('postgresql', jobEntities, { ...wildcard, createSchema: false });
    for (const schema of ['app', 'tenant_a']) await createTablesIn(orm, schema);
    const jobs = new Jobs({ orm, notifications: false });

    const ended = await runBoth(jobs, orm.em);
    for (const schema of ['tenant_a', '*']) {
      await orm.em.fork({ schema }).transactional(em => jobs.stage(em, mail.create({})));
    }

    expect(ended).toEqual(['succeeded', 'succeeded']);
    expect(await countIn(orm, 'app', 'tenant_a')).toEqual([3, 1]);
  });

  test('tables renamed by the application are found', async () => {
    orm = await createOrm(
      'postgresql',
      jobEntities,
      onMetadata(meta => (meta.tableName = `App_${meta.tableName}`)),
    );

    expect(await runBoth(new Jobs({ orm }), orm.em)).toEqual(['succeeded', 'succeeded']);
    expect(await schemaDiff(orm)).toBe('');
  });
});

if (drivers.includes('sqlite') && mikroOrmMajor === 7) {
  test.each(['main', 'archive'])('on sqlite with attached databases, jobs run in %p', async schema => {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-attached-'));
    orm = await createOrm('sqlite', jobEntities, {
      ...onMetadata(meta => (meta.schema = schema)),
      attachDatabases: [{ name: 'archive', path: path.join(folder, 'archive.db') }],
    } as OrmOptions);

    expect(await runBoth(new Jobs({ orm }), orm.em)).toEqual(['succeeded', 'succeeded']);
    expect(await countIn(orm, schema)).toEqual([2]);
    expect(await schemaDiff(orm)).toBe('');

    await closeOrm(orm);
    fs.rmSync(folder, { recursive: true });
  });
}

/** Runs a test with an ORM whose role has a schema of its own; its configuration names none. */
async function asRole(work: (shop: TestOrm, schema: string) => Promise<void>): Promise<void> {
  const [role, dbName] = [`shop_${randomUUID().slice(0, 8)}`, dbNameOf(orm)];
  await orm.em.execute(`create role ${role} login superuser password 'secret'`);
  await orm.em.execute(`create schema ${role} authorization ${role}`);
  await orm.em.execute(`alter role ${role} in database ${dbName} set search_path = ${role}`);
  const url = new URL(postgresUrl());
  [url.username, url.password] = [role, 'secret'];
  const shop = await openOrm('postgresql', jobEntities, { dbName, clientUrl: url.href } as never);

  try {
    await work(shop, role);
  } finally {
    await closeOrm(shop);
    await orm.em.execute(`drop owned by ${role} cascade`);
    await orm.em.execute(`drop role ${role}`);
  }
}

/** Listens on the channel that every version uses for the job table of this schema. */
async function heardFrom(schema: string): Promise<{ client: pg.Client; heard: unknown[] }> {
  const heard: unknown[] = [];
  const client = new pg.Client({ connectionString: urlOf(dbNameOf(orm)) });
  client.on('notification', ({ payload }) => void heard.push(payload));
  await client.connect();
  await client.query(`listen durable_job_${sha256(`"${schema}"."durable_job"`).slice(0, 16)}`);

  return { client, heard };
}

function urlOf(dbName: string): string {
  const url = new URL(postgresUrl());
  url.pathname = `/${dbName}`;

  return url.href;
}
