import type { JobOrder } from '../../../core/contracts/queries/operator-queries.ts';
import { Raw, sql, type Statement } from '../statement.ts';
import { orders } from './positions.ts';
import type { SearchStatements } from './search-statements.ts';

/**
 * The primary key, the sort columns, and the fields by which dead letters (failed jobs) are grouped. The error is
 * truncated to the 300 characters that the grouping compares, plus one for a line break.
 */
const columns = new Raw(
  'scope_hash, scope, id, name, version, state, failure_reason, substr(last_error, 1, 301) as last_error, metadata, created_at, next_run_at, finished_at',
);

/** Wraps the search queries to return only a few columns per job: an error alone may have thousands of characters. */
export function briefSearch(search: SearchStatements): SearchStatements {
  const briefly = (found: Statement, order: JobOrder) => {
    return sql`select ${columns} from (${found}) as found order by ${orders[order]}`;
  };

  return {
    ...search,
    created: (...asked) => briefly(search.created(...asked), 'created'),
    ended: (...asked) => briefly(search.ended(...asked), 'ended'),
    due: async (...asked) => briefly(await search.due(...asked), 'due'),
    readSmallSet: (t, set, order, part) =>
      sql`select ${columns} from (${search.readSmallSet(t, set, order, part)}) as found order by ${order}`,
  };
}
