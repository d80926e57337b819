import { sql, values, type Statement } from '../statement.ts';
import type { TableName } from '../tables.ts';

/** Reads only the catalog: locking all tables in one statement could deadlock with a running migration. */
export function describeTables(tables: readonly TableName[]): Statement {
  return sql`
    select
      sought.name,
      (
        select string_agg(attname, ',') from pg_attribute where attrelid = relation and attnum > 0 and not attisdropped
      ) as columns,
      (
        select string_agg(privilege, ',')
        from unnest(array['select', 'insert', 'update']) as privilege
        where not has_any_column_privilege(relation, privilege)
      ) as denied
    from (${values(tables.map(({ name, quoted }) => [name, quoted.sql]))}) as sought (name, quoted),
      to_regclass(sought.quoted) as relation
  `;
}
