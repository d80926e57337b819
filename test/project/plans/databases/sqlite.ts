import { expect } from '@jest/globals';
import fs from 'node:fs';
import { nativeClientOf } from '../../../../src/adapter/patches/native-client.ts';
import { jobEntities } from '../../../../src/entities/index.ts';
import { createOrm } from '../../../support/orm.ts';
import type { Database } from '../database.ts';

const ioCounters = '/proc/thread-self/io';

interface Client {
  prepare(sql: string): Record<'all' | 'run', (...values: unknown[]) => unknown>;
  exec(sql: string): unknown;
}

/**
 * The cost is the number of pages that a statement reads into an empty cache. better-sqlite3 exposes no counters, so this counts the
 * thread's read calls, which only Linux reports.
 */
export const database: Database = {
  isMeasurable: fs.existsSync(ioCounters),
  slack: 150,

  async create() {
    const orm = await createOrm('sqlite', jobEntities, { file: true });
    // Small pages, so that a scan of a narrow index stands out.
    for (const sql of [
      'pragma journal_mode = delete',
      'pragma page_size = 1024',
      'vacuum',
      'pragma journal_mode = wal',
    ]) {
      await orm.em.execute(sql);
    }

    expect(await orm.em.execute('pragma page_size', [], 'all')).toEqual([{ page_size: 1024 }]);

    return orm;
  },

  analyze: orm => orm.em.execute('analyze'),

  async measure(orm, report) {
    const client = (await nativeClientOf(orm.em)) as Client;
    const prepare = client.prepare.bind(client);
    // A checkpoint reads the log, and would be charged to whichever statement commits.
    client.exec('pragma wal_autocheckpoint = 0');

    client.prepare = statement => {
      const compiled = prepare(statement);
      for (const method of ['all', 'run'] as const) {
        const execute = compiled[method].bind(compiled);
        compiled[method] = (...values) => {
          client.exec('pragma shrink_memory');
          const before = readCalls();
          const result = execute(...values);
          report({ statement, cost: readCalls() - before });
          return result;
        };
      }

      return compiled;
    };
  },
};

function readCalls(): number {
  return Number(/syscr: (\d+)/.exec(fs.readFileSync(ioCounters, 'utf8'))![1]);
}
