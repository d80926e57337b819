import type { JobFilter } from '../../../core/contracts/queries/job-filter.ts';
import type { SearchPosition } from '../../../core/contracts/queries/operator-queries.ts';
import type { SearchStatements, SearchTimes } from '../../sql/search/search-statements.ts';
import type { Row, Session } from '../../sql/session.ts';
import type { Statement } from '../../sql/statement.ts';

/** Reads jobs in one sort order, range by range. */
export interface SearchOrder {
  /** Whether the order's index contains only matching jobs. */
  readonly isExact: boolean;
  /** Reads up to `limit` matching jobs between `after` and `to`. @param to null for no end bound */
  read(after: SearchPosition | null, to: SearchTimes | null, limit: number): Promise<Row[]>;
  /** The timestamps of the job about `count` rows after the cursor, or null if fewer remain. */
  endOf(after: SearchPosition | null, count: number): Promise<SearchTimes | null>;
}

export interface OrderParts {
  readonly session: Session;
  readonly statements: SearchStatements;
  readonly filter: JobFilter;
  readonly matching: Statement;
}
