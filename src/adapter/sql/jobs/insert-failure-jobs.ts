import { insertedColumns, insertedNames, jobColumns, type NewJobRow } from '../job-columns.ts';
import { joined } from '../syntax.ts';
import type { Tables } from '../tables.ts';
import { Raw, sql, type Statement } from '../statement.ts';

export interface FailureJobRow {
  readonly row: NewJobRow;
  /** The primary key of the job that failed. */
  readonly original: { readonly scope_hash: string; readonly id: string };
  /** The JSON of the `failure` column. */
  readonly failure: string;
}

/** The columns that come from the original `j`. Copying them in SQL keeps large payloads out of the process. */
const copied: Partial<Record<keyof NewJobRow, Raw>> = {
  payload: new Raw('coalesce(j.payload_override, j.payload)'),
  metadata: new Raw('j.metadata'),
  trace_parent: new Raw('j.trace_parent'),
  trace_state: new Raw('j.trace_state'),
};

const types = new Map(Object.values(jobColumns).map(({ name, type }) => [name, type]));

/**
 * Inserts failure jobs (`onFailure`). Each has its own branch of a union, which is a primary key lookup whatever the
 * planner's statistics. Without the casts, PostgreSQL would take a null in a union for text.
 */
export function insertFailureJobs(t: Tables, jobs: readonly FailureJobRow[]): Statement {
  const selects = jobs.map(({ row, original, failure }) => {
    const columns = insertedNames.map(name => sql`${copied[name] ?? t.syntax.cast(row[name], types.get(name)!)}`);

    return sql`
      select ${joined(columns, ', ')}, ${t.syntax.cast(failure, 'text')}
      from ${t.job} j where j.scope_hash = ${original.scope_hash} and j.id = ${original.id}
    `;
  });

  return sql`insert into ${t.job} (${insertedColumns}, failure) ${joined(selects, ' union all ')}`;
}
