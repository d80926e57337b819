import type { Command, Row, Run } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** The statements of a merge (see `Merges`) that differ between databases. */
export interface MergeStatements {
  /**
   * Runs `work` as a merge's own transaction. Once `lockAwaiting` has returned jobs of a key, no other merge of that key
   * proceeds. Each wait for a lock is limited to `waitMs`, or to the database's shortest timeout.
   */
  exclusively<T>(run: Run, keys: MergedKeys, work: (run: Run) => Promise<T>): Promise<T>;
  /** Locks the mergeable awaiting jobs of these keys, and reads them for `toMergedRow` and `SqlDialect.writeJobs`. */
  lockAwaiting(tables: Tables, hashes: readonly string[]): Command;
  /** Deletes those of the jobs that still have this revision, and returns their `scope_hash`, `id` and `is_parent`. */
  deleteUnchanged(tables: Tables, jobs: readonly JobRevision[]): Command;
  /** Runs before these locked jobs take their keys. */
  beforeTakingKeys?(tables: Tables, jobs: readonly Row[]): Command;
}

export interface MergedKeys {
  readonly tables: Tables;
  readonly hashes: readonly string[];
  readonly waitMs: number;
}

export interface JobRevision {
  readonly scope_hash: string;
  readonly id: string;
  readonly revision: number;
}
