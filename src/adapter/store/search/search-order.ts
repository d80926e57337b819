import type { JobFilter } from '../../../core/contracts/queries/job-filter.ts';
import type { SearchPosition } from '../../../core/contracts/queries/operator-queries.ts';
import type { SearchStatements, SearchTimes } from '../../sql/search/search-statements.ts';
import type { Session } from '../../sql/session.ts';
import type { Row, Statement } from '../../sql/statement.ts';

/** Reads jobs by creation, finish or due time, one time range per call, so that each statement scans few rows. */
export interface SearchOrder {
  /** Whether every job in the index range that is read matches the filter, so that a read needs no end bound. */
  readonly isExact: boolean;
  /** Reads up to `limit` matching jobs between `after` and `to`. @param to null for no end bound */
  read(after: SearchPosition | null, to: SearchTimes | null, limit: number): Promise<Row[]>;
  /** The `to` for the next `read`: the timestamps of the job about `count` rows past `after`. Null if fewer remain. */
  endOf(after: SearchPosition | null, count: number): Promise<SearchTimes | null>;
}

export interface OrderParts {
  readonly session: Session;
  readonly statements: SearchStatements;
  readonly filter: JobFilter;
  readonly matching: Statement;
}
