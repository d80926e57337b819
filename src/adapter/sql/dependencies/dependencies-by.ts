import type { Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/**
 * The `from` and `where` of a subquery for the dependencies `d` of a job of the enclosing query: on its parents
 * (`job_id`), or of its children. Further conditions follow with `and`. A derived table can't be correlated on MariaDB.
 */
export type DependenciesBy = (
  tables: Tables,
  by: 'job_id' | 'parent_id',
  columns: { readonly scopeHash: string; readonly id: string },
) => Statement;
