import type { Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** A subquery for the dependencies of a job of the enclosing query: on its parents (`job_id`), or of its children. */
export type DependenciesBy = (
  tables: Tables,
  by: 'job_id' | 'parent_id',
  columns: { readonly scopeHash: string; readonly id: string },
) => Statement;
