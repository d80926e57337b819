import { IsolationLevel } from '@mikro-orm/core';
import type { SqlDialect } from '../dialect.ts';
import { list, Raw, sql } from '../statement.ts';
import { columnsOf } from '../table-rows.ts';
import { byPrimaryKey, inlineValue, withTimeLimit } from './fragments.ts';
import { claimJobs, nextLanes, pollLanes, startJob } from './claim.ts';
import {
  advanceRecurring,
  lockFreeRecurring,
  deleteDependencies,
  deleteFinishedJobs,
  deleteSteps,
  insertJobs,
  mysqlMerge,
  lookUpJobs,
  readJobs,
  readStored,
  writeJobs,
} from './jobs.ts';
import { mysqlSteps } from './steps.ts';
import { mysqlMessages } from './messages.ts';
import { mysqlKeys } from './keys.ts';
import { childrenOf, dependenciesBy, resolveJobs, touchParents } from './dependencies.ts';
import { accessTo, describeTables, setup } from './setup.ts';
import { mayEndTransaction } from './error-codes.ts';
import { mysqlSearch } from './search.ts';
import { settleSuccesses } from './settlement.ts';

const queueColumns = columnsOf('queue', ['name', 'paused', 'max_running']);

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
  hasTable: async (run, table, _, columns) => (await accessTo(run, table, columns)) === 'granted',
  mayHideRows: async (run, table) => (await accessTo(run, table)) !== 'missing',
  isGaleraNode: async run =>
    (await run(sql<{ Value: string }>`show global variables like 'wsrep_on'`))[0]?.Value === 'ON',
  transaction: (run, work) => work(run),

  insertJobs,
  readStored,

  nextLanes,
  pollLanes,
  lockQueues: (run, tables, names) =>
    run(sql`select ${queueColumns} from ${tables.queue} ${byPrimaryKey} where name in (${list(names)}) for update`),
  claimJobs: ({ write, tables }, claim) => write(run => claimJobs(run, tables, [claim])),
  claimFromQueues: ({ write, tables }, claims) => write(run => claimJobs(run, tables, claims)),
  startJob: async ({ write, tables }, start) => (await write(run => startJob(run, tables, start)))[0],
  lookUpJobs,
  readJobs,
  writeJobs: async (run, tables, batch) => await run(within => writeJobs(within, tables, batch)),
  settleSuccesses: ({ atomically, tables }, attempts, now) =>
    atomically(run => settleSuccesses(run, tables, attempts, now)),

  search: mysqlSearch,

  keys: mysqlKeys,

  merge: mysqlMerge,
  advanceRecurring,
  lockFreeRecurring,
  steps: mysqlSteps,

  childrenOf,
  dependenciesBy,
  deleteDependencies: (tables, jobs) => run => deleteDependencies(run, tables, jobs),
  resolveJobs: async (session, candidates, now) => await resolveJobs(session, candidates, now),
  touchParents,
  deleteFinished: async ({ write, tables }, prunable) => await write(run => deleteFinishedJobs(run, tables, prunable)),
  deleteOrphanedSteps: ({ atomically, tables }, jobs) => atomically(run => deleteSteps(run, tables, jobs)),

  ...mysqlMessages,
};
