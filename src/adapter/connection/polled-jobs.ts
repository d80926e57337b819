import type { EntityManager } from '@mikro-orm/core';
import { dateOf } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { JobVersion, PolledJobs } from '../../core/contracts/polled-jobs.ts';
import { beforeClose } from '../patches/before-close.ts';
import { hashedKey, snapshotColumns, toSnapshot } from '../sql/job-row.ts';
import { sqlDialectOf } from '../sql/sql-dialect-of.ts';
import type { Columns, Selected } from '../sql/statement.ts';
import { columnsOf } from '../sql/table-rows.ts';
import { hiding, isHiddenCall } from './query-log.ts';
import { isClosed } from './run.ts';
import type { OwnSession } from './sessions.ts';

const versionColumns = columnsOf('job', ['scope', 'id', 'created_at', 'revision', 'state'], 'j');

/** The polls of `watch()` and `wait()`. The query log treats them like those of an executor. */
export function polledJobsOf(em: EntityManager, session: OwnSession, retryForMs: number): PolledJobs {
  const read = <R>(keys: readonly JobKey[], columns: Columns<R>) => {
    const statement = sqlDialectOf(em).lookUpJobs(session.tables, keys.map(hashedKey), columns);
    return hiding(session.read, isHiddenCall(em, undefined))(statement);
  };

  return {
    retryForMs,
    versions: async keys => (await read(keys, versionColumns)).map(toVersion),
    snapshots: async keys => (await read(keys, snapshotColumns('j'))).map(toSnapshot),
    canShareStatements: () => session.canShareStatements(),
    isClosed: () => isClosed(em),
    beforeClose: listener => beforeClose(em, listener),
  };
}

function toVersion({ scope, id, state, ...row }: Selected<typeof versionColumns>): JobVersion {
  return { scope, id, state, revision: Number(row.revision), createdAt: dateOf(Number(row.created_at)) };
}
