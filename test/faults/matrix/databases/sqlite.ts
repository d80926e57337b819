import type { Options } from '@mikro-orm/postgresql';
import fs from 'node:fs';
import { createRequire } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import type { TestOrm } from '../../../support/orm.ts';
import type { Database, DatabaseInstance, StatementListener } from '../contracts.ts';

const noServer = 'SQLite has no server and no network';

export const database: Database = {
  name: 'sqlite',
  hasSingleWriter: true,
  exemptions: {
    "the application's burst fills the pool": 'SQLite has no pool; its connection serves all callers in order',
    'statement_timeout below one batch': 'SQLite has no statement timeout',
    'database silent for less than a lease': noServer,
    'database silent for many leases': noServer,
    'database silent during a stop': noServer,
    'database read-only for many leases': 'a file that is open stays writable; its outage is the write lock',
    'database crash': `${noServer}; SIGKILL is its crash`,
    'failover that loses the last commits': noServer,
    'lost COMMIT replies': noServer,
    'open connections silent at the start': noServer,
    'open connections silent under traffic': noServer,
    'open connections silent at the stop': noServer,
    'open and new connections silent at the stop': noServer,
    'connection silent at a COMMIT, whose request is lost': noServer,
    'connection silent at a COMMIT, whose answer is lost': noServer,
    'missing grant': 'SQLite has no privileges',
    'many step values cannot be stored': 'SQLite stores every character',
  },
  create: async () => instanceIn(fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-sqlite-'))),
  open,
  watch,
};

async function open(dbName: string, options: Options): Promise<TestOrm> {
  const { MikroORM } = await import('@mikro-orm/sqlite');
  const orm = (await MikroORM.init({ ...(options as object), dbName })) as unknown as TestOrm;
  await orm.em.execute('pragma journal_mode = wal');
  await orm.em.execute('pragma synchronous = off');

  return orm;
}

/** SQLite is down when another process holds its write lock. */
function instanceIn(folder: string): DatabaseInstance {
  const file = path.join(folder, 'matrix.db');
  const other = new (nativeDatabase())(file);

  return {
    adminAddress: file,
    workerAddress: file,
    begin: async () => {
      other.exec('begin immediate');
      return () => other.exec('commit');
    },
    refuse: async ({ verb, table }, condition) => {
      other.exec(`
        create trigger refuse before ${verb} on ${table} when ${condition.replaceAll('$row', verb === 'delete' ? 'old' : 'new')}
        begin select raise(abort, 'refused by a trigger'); end`);
      return () => other.exec('drop trigger refuse');
    },
    drop: async () => {
      other.close();
      fs.rmSync(folder, { recursive: true, force: true });
    },
  };
}

function watch(listener: StatementListener): void {
  const { prototype } = nativeDatabase();
  const { prepare } = prototype;
  let busyTimeoutMs = 0;

  prototype.prepare = function (sql) {
    const statement = prepare.call(this, sql);
    for (const method of ['run', 'all', 'get'] as const) {
      const original = statement[method].bind(statement);
      const value = (...parameters: unknown[]) => {
        // Workers take turns, so no lock is released during a real wait. The library's busy timeout passes in virtual time.
        busyTimeoutMs = Number(/^pragma busy_timeout = (\d+)/.exec(sql)?.[1] ?? busyTimeoutMs);
        prepare.call(this, 'pragma busy_timeout = 0').run();
        return watched(listener, { sql, busyTimeoutMs }, () => original(...parameters));
      };
      Object.defineProperty(statement, method, { value });
    }

    return statement;
  };
}

function watched(
  listener: StatementListener,
  { sql, busyTimeoutMs }: { sql: string; busyTimeoutMs: number },
  run: () => unknown,
): unknown {
  try {
    return run();
  } catch (error) {
    // Polling is the only way to wait for SQLite's lock. A poll without a pause is caught as a worker that never becomes idle.
    if ((error as { code?: string }).code === 'SQLITE_BUSY') listener.waited(busyTimeoutMs);
    else listener.failed();
    throw error;
  } finally {
    listener.sent(sql);
  }
}

interface NativeDatabase {
  prepare: (this: NativeDatabase, sql: string) => Record<'run' | 'all' | 'get', (...parameters: unknown[]) => unknown>;
  exec(sql: string): void;
  close(): void;
}

function nativeDatabase() {
  const require = createRequire(import.meta.url);
  return require('better-sqlite3') as { new (file: string): NativeDatabase; prototype: NativeDatabase };
}
