import { afterEach, expect, test } from '@jest/globals';
import { Migrator } from '@mikro-orm/migrations';
import fs from 'node:fs';
import path from 'node:path';
import { createConnection } from 'mysql2/promise';
import { jobMigrations } from '../../migrations/index.ts';
import { MysqlServer } from '../../scripts/mysql-server.ts';
import { defineJob, jobEntities, Jobs } from '../../src/index.ts';
import { closeOrm, openOrm } from '../support/orm.ts';
import { scratchRoot } from '../support/scratch.ts';
import { forEachServer } from './staging-world.ts';

/** These apply to a whole server, so the test starts its own. MySQL accepts `lower_case_table_names` only at initialization. */
const settings = {
  mysql: { sql_require_primary_key: 'ON' },
  mariadb: { innodb_force_primary_key: 'ON', lower_case_table_names: '1' },
};
const receipt = defineJob()({ name: 'receipt' });

const cleanups: Array<() => unknown> = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

forEachServer(flavor => {
  test(`the migrations and a job run with ${Object.keys(settings[flavor]).join(' and ')}`, async () => {
    const folder = fs.mkdtempSync(path.join(scratchRoot(), `mikro-orm-jobs-${flavor}-`));
    cleanups.push(() => fs.rmSync(folder, { recursive: true, force: true }));
    MysqlServer.initialise(flavor, folder);
    const server = await MysqlServer.start(flavor, folder, settings[flavor]);
    cleanups.push(() => server.crash());
    const connection = await createConnection(server.url);
    await connection.query('create database ShopDb').finally(() => connection.end());
    const options = {
      clientUrl: server.url,
      dbName: 'ShopDb',
      extensions: [Migrator],
      migrations: { migrationsList: jobMigrations, snapshot: false, silent: true },
    };
    const orm = await openOrm(flavor, jobEntities, options);
    cleanups.push(() => closeOrm(orm));
    await expect(orm.em.execute('create table keyless (id int)')).rejects.toThrow('primary key');

    await orm.migrator.up();
    const jobs = new Jobs({ orm });
    await orm.em.fork().transactional(em => jobs.stage(em, receipt.create({}, { id: 'a' })));
    await jobs.executor({ handlers: [jobs.handler(receipt, () => {})] }).runUntilIdle();

    expect(await jobs.get('a')).toMatchObject({ state: 'succeeded' });
    expect(await jobs.health()).toMatchObject({ status: 'ok' });
  }, 120_000);
});
