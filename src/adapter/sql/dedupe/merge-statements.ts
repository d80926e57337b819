import type { Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** The statements of a merge (see `Merges`) that differ between databases. */
export interface MergeStatements {
  /**
   * The first statement of a merge's own transaction. It waits for other merges of these keys, and limits each of the
   * transaction's waits for a lock to `waitMs`.
   */
  lockKeys(tables: Tables, hashes: readonly string[], waitMs: number): Statement;
  /** Locks the mergeable awaiting jobs of these keys, and reads them for `toMergedRow` and `SqlDialect.writeJobs`. */
  lockAwaiting(tables: Tables, hashes: readonly string[]): Statement;
  /** Deletes those of the jobs that still have this revision, and returns their `scope_hash`, `id` and `is_parent`. */
  deleteUnchanged(tables: Tables, jobs: readonly JobRevision[]): Statement;
}

export interface JobRevision {
  readonly scope_hash: string;
  readonly id: string;
  readonly revision: number;
}
