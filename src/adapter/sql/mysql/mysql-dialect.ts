import { IsolationLevel } from '@mikro-orm/core';
import type { JobStateRow, ResolvedRow, SqlDialect, WrittenRow } from '../dialect.ts';
import { list, Raw, sql } from '../statement.ts';
import { byPrimaryKey } from './by-key.ts';
import { claimJobs } from './claims/claim-jobs.ts';
import { nextLanes, pollLanes } from './claims/lanes.ts';
import { startJob } from './claims/start-jobs.ts';
import { advanceRecurring } from './advance-recurring.ts';
import { mysqlMerge } from './mysql-merge.ts';
import { mysqlSteps } from './mysql-steps.ts';
import { mysqlMessages } from './mysql-messages.ts';
import { mysqlKeys } from './keys/mysql-keys.ts';
import { deleteDependencies, deleteFinishedJobs, deleteSteps } from './delete-jobs.ts';
import { childrenOf, dependenciesBy, resolveJobs, touchParents } from './dependencies.ts';
import { accessTo, describeTables } from './describe-tables.ts';
import { mayEndTransaction } from './error-codes.ts';
import { insertJobs, readStored } from './insert-jobs.ts';
import { readJobs, writeJobs } from './patch-jobs.ts';
import { mysqlSearch } from './search/mysql-search.ts';
import { settleSuccesses } from './settle-successes.ts';
import { withTimeLimit } from './time-limit.ts';
import { setup } from './setup.ts';
import { inlineValue } from './text-literal.ts';

/**
 * MySQL and MariaDB, in the SQL that both have. A write is one transaction of several statements: it locks its rows,
 * decides in TypeScript, and writes by primary key.
 */
export const mysqlDialect: SqlDialect = {
  transactionOptions: Object.freeze({ isolationLevel: IsolationLevel.READ_COMMITTED }),
  hasOneWriter: false,
  hasNotifications: false,
  pollIntervalMs: 500,
  inlineValue,
  canCancelStatements: true,
  preparedStatements: 'none',
  timeouts: { statement: null, idle: null },
  withTimeout: query => withTimeLimit(3000, query),
  rowLock: new Raw('for update'),
  mayEndTransaction,
  byteLength: text => sql`octet_length(${text})`,

  setup,
  locate: (_, tables) => Promise.resolve(tables),
  describeTables: tables => run => describeTables(run, tables),
  hasTable: async (run, table) => (await accessTo(run, table)) === 'granted',
  transaction: (run, work) => work(run),

  insertJobs,
  readStored,

  nextLanes,
  pollLanes,
  lockQueues: (run, tables, names) =>
    run(
      sql`select name, paused, max_running from ${tables.queue} ${byPrimaryKey} where name in (${list(names)}) for update`,
    ),
  claimJobs: ({ write, tables }, claim) => write(run => claimJobs(run, tables, claim)),
  startJob: async ({ write, tables }, start) => (await write(run => startJob(run, tables, start)))[0],
  readJobs,
  writeJobs: async (run, tables, batch) => (await run(within => writeJobs(within, tables, batch))) as WrittenRow[],
  settleSuccesses: ({ atomically, tables }, attempts, now) =>
    atomically(run => settleSuccesses(run, tables, attempts, now)),

  search: mysqlSearch,

  keys: mysqlKeys,

  merge: mysqlMerge,
  advanceRecurring,
  steps: mysqlSteps,

  childrenOf,
  dependenciesBy,
  deleteDependencies: (tables, jobs) => run => deleteDependencies(run, tables, jobs),
  resolveJobs: async (session, candidates, now) => (await resolveJobs(session, candidates, now)) as ResolvedRow[],
  touchParents,
  deleteFinished: async ({ write, tables }, prunable) =>
    (await write(run => deleteFinishedJobs(run, tables, prunable))) as JobStateRow[],
  deleteOrphanedSteps: ({ atomically, tables }, jobs) => atomically(run => deleteSteps(run, tables, jobs)),

  ...mysqlMessages,
};
