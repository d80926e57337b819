import { Raw, sql, type Command, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { isOpenBatch, withPendingMembers } from './awaited-batches.ts';
import { writeCheckpoint, type CheckpointWrite } from './write-checkpoint.ts';

/** The statements of steps and batches that differ between databases. */
export interface StepStatements {
  /** Inserts or updates a step, if the attempt owns the job. Returns the job's cancel request if it did. */
  writeCheckpoint(tables: Tables, write: CheckpointWrite): Command;
  /** The rows of `batches` (see `openBatches`) as `ProbedBatch`es, ordered by `batch_id`. */
  probe(tables: Tables, batches: Statement): Command;
  /** Stores where the next probe begins. It only saves work, so it doesn't wait for a lock. */
  savePosition(tables: Tables, batchId: string, memberId: string): Command;
  /** Deletes the steps `s` that meet a condition on their primary key. */
  delete(tables: Tables, where: Statement): Statement;
}

/** The statements of PostgreSQL and SQLite. @param rowLock see `SqlDialect.rowLock` */
export function standardSteps(rowLock: Raw): StepStatements {
  const skipLocked = new Raw(rowLock.sql === '' ? '' : 'for update skip locked');

  return {
    writeCheckpoint: (t, write) => writeCheckpoint(t, write, rowLock),
    probe: withPendingMembers,
    delete: (t, where) => sql`delete from ${t.step} as s where ${where}`,
    savePosition: (t, batchId, memberId) => sql`
      update ${t.step} set value = ${memberId}
      where ${isOpenBatch(batchId)} and exists (select 1 from ${t.step} where ${isOpenBatch(batchId)} ${skipLocked})
    `,
  };
}
