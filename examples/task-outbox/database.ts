import type { MikroORM } from '@mikro-orm/core';
import { Migrator } from '@mikro-orm/migrations';
import { MikroORM as PostgresORM } from '@mikro-orm/postgresql';
import { MikroORM as SqliteORM } from '@mikro-orm/sqlite';
import fs from 'node:fs';
import path from 'node:path';
import { jobMigrations } from '../../migrations/index.ts';
import { jobEntities } from '../../src/index.ts';
import { CreateReport, Report, reportEntity } from './report.ts';

const options = {
  entities: [reportEntity, ...jobEntities],
  extensions: [Migrator],
  migrations: {
    migrationsList: [...jobMigrations, { name: 'CreateReport', class: CreateReport }],
    snapshot: false,
    silent: true,
  },
};

export interface Place {
  /** The folder of the SQLite file. */
  readonly data: string;
  /** A PostgreSQL connection URL, to use instead of SQLite. */
  readonly postgres?: string | undefined;
}

/** `create` creates the file and the tables: all of them, or only the missing ones. */
export async function openDatabase(place: Place, { create }: { create?: 'all' | 'missing' } = {}): Promise<MikroORM> {
  const { data, postgres } = place;
  const orm =
    postgres === undefined
      ? await openFile(data, create !== undefined)
      : await PostgresORM.init({ ...options, clientUrl: postgres });

  if (create === 'all' && (await hasTables(orm))) {
    await orm.close();
    throw new Error('The tables already exist. Nothing was changed.');
  }
  if (create) await orm.migrator.up();

  return orm;
}

async function hasTables(orm: MikroORM): Promise<boolean> {
  return orm.em
    .fork()
    .count(Report)
    .then(
      () => true,
      () => false, // also on a connection error, which the migrations then report
    );
}

async function openFile(folder: string, create: boolean): Promise<MikroORM> {
  const dbName = path.join(folder, 'tasks.db');
  if (!create && !fs.existsSync(dbName)) throw new Error(`${dbName} does not exist. Run \`init\` first.`);

  fs.mkdirSync(folder, { recursive: true });
  const orm = await SqliteORM.init({ ...options, dbName });
  if (create) await orm.em.execute('pragma journal_mode = wal'); // persists in the database file

  return orm;
}
