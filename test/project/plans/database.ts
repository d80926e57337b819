import type { TestOrm } from '../../support/orm.ts';

/** One execution of a statement. */
export interface Reading {
  readonly statement: string;
  /** In the database's own unit. */
  readonly cost: number;
  /** Rows and index entries read, where the database reports them. */
  readonly rows?: number;
  /** The pairs of rows that joins compared and rejected. */
  readonly rejectedPairs?: number;
  /** Whether PostgreSQL JIT-compiled it, which takes far longer than any statement of a claim. */
  readonly isCompiled?: boolean;
  readonly plan?: string;
}

/** What the plan table needs of a database. Each has one file in databases/. */
export interface Database {
  /** Whether reads can be measured on this operating system. */
  readonly isMeasurable: boolean;
  /** By how much the cost of a statement may differ for other reasons than the size of the tables: batch sizes, deeper indexes. */
  readonly slack: number;
  /** Empty tables, which nothing analyzes in the background. */
  create(): Promise<TestOrm>;
  analyze(orm: TestOrm): Promise<unknown>;
  /** Reports every statement that the ORM's connections execute from now on, whoever sends it. */
  measure(orm: TestOrm, report: (reading: Reading) => void): Promise<void>;
}
