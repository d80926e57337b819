import { sql, values, type Statement } from '../statement.ts';
import type { TableName } from '../tables.ts';

/** SQLite has no privileges, so none is denied. */
export function describeTables(tables: readonly TableName[]): Statement {
  return sql`
    with sought(name) as (${values(tables.map(({ name }) => [name]))})
    select sought.name, (select group_concat(c.name) from pragma_table_info(sought.name) c) as columns, null as denied
    from sought
  `;
}
