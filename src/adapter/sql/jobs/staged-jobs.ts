import { snapshotColumns } from '../job-columns.ts';
import type { Tables } from '../tables.ts';
import { sql, type Statement } from '../statement.ts';

/**
 * All jobs, or those of one definition, each with its payload or the one that an operator replaced it with. Only
 * `staged()` of `mikro-orm-jobs/testing` runs this, so no index supports it.
 */
export function stagedJobs(
  t: Tables,
  definition: { readonly name: string; readonly version: string } | null,
): Statement {
  const ofDefinition =
    definition === null ? sql`` : sql`where name = ${definition.name} and version = ${definition.version}`;

  return sql`
    select ${snapshotColumns()}, coalesce(payload_override, payload) as payload
    from ${t.job}
    ${ofDefinition}
    order by created_at, scope_hash, id
  `;
}
