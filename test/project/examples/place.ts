import type { MikroORM } from '@mikro-orm/core';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { openPostgres, openSqlite } from '../../../examples/outbox-handler/database.ts';
import { jobEntities } from '../../../src/index.ts';
import { createOrm, dbNameOf, dropOrm, postgresUrl, type Driver } from '../../support/orm.ts';

/** An empty database, and a folder, for runs of the example. */
export interface Place {
  readonly folder: string;
  /** The program arguments that select this database and folder. */
  readonly args: readonly string[];
  /**
   * Inspects the database. Don't call it while the program runs: the second process to open SQLite would run recovery.
   */
  look<T>(look: (orm: MikroORM) => Promise<T>): Promise<T>;
  drop(): Promise<void>;
}

/** How an example opens its database. */
export interface Opener {
  openSqlite(folder: string): Promise<MikroORM>;
  openPostgres(url: string): Promise<MikroORM>;
}

export async function createPlace(driver: Driver, opener: Opener = { openSqlite, openPostgres }): Promise<Place> {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-example-'));
  const { args, open, drop } = driver === 'sqlite' ? inFolder(folder, opener) : await onServer(opener);

  return {
    folder,
    args,
    look: async look => {
      const orm = await open();
      try {
        return await look(orm);
      } finally {
        await orm.close();
      }
    },
    drop: async () => {
      await drop();
      fs.rmSync(folder, { recursive: true, force: true });
    },
  };
}

function inFolder(folder: string, opener: Opener) {
  return { args: ['--data', folder], open: () => opener.openSqlite(folder), drop: async () => {} };
}

async function onServer(opener: Opener) {
  const orm = await createOrm('postgresql', jobEntities, { createSchema: false });
  const url = new URL(postgresUrl());
  url.pathname = dbNameOf(orm);

  return { args: ['--postgres', url.href], open: () => opener.openPostgres(url.href), drop: () => dropOrm(orm) };
}
