import type { MikroORM } from '@mikro-orm/core';
import { Migrator } from '@mikro-orm/migrations';
import { MikroORM as PostgresORM } from '@mikro-orm/postgresql';
import { MikroORM as SqliteORM } from '@mikro-orm/sqlite';
import fs from 'node:fs';
import path from 'node:path';
import { jobMigrations } from 'mikro-orm-jobs/migrations';
import { jobEntities } from 'mikro-orm-jobs';
import { shopEntities } from './entities.ts';
import { CreateShop } from './migration.ts';

const options = {
  entities: [...shopEntities, ...jobEntities],
  extensions: [Migrator],
  migrations: {
    migrationsList: [...jobMigrations, { name: 'CreateShop', class: CreateShop }],
    snapshot: false,
    silent: true,
  },
};

/** Opens a SQLite file in `folder`, and creates the folder if necessary. */
export async function openSqlite(folder: string): Promise<MikroORM> {
  fs.mkdirSync(folder, { recursive: true });
  const orm = await SqliteORM.init({ ...options, dbName: path.join(folder, 'shop.db') });
  await orm.em.execute('pragma journal_mode = wal');

  return orm;
}

/** In memory, for tests. */
export async function openMemory(): Promise<MikroORM> {
  return SqliteORM.init({ ...options, dbName: ':memory:' });
}

/** Connects to the PostgreSQL database at `clientUrl`. */
export async function openPostgres(clientUrl: string): Promise<MikroORM> {
  return PostgresORM.init({ ...options, clientUrl });
}

/** Connects to the MySQL or MariaDB database at `clientUrl`. This driver works with both servers. */
export async function openMysql(clientUrl: string): Promise<MikroORM> {
  const { MikroORM: MysqlORM } = await import('@mikro-orm/mysql');

  return MysqlORM.init({ ...options, clientUrl });
}

/** Creates the missing tables. With `fresh`, drops all tables first. */
export async function prepare(orm: MikroORM, { fresh }: { readonly fresh: boolean }): Promise<void> {
  if (fresh) await orm.migrator.down({ to: 0 });
  await orm.migrator.up();
}
