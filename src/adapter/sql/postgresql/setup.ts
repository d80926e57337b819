import type { DescribedRow } from '../dialect.ts';
import { Raw, sql, values } from '../statement.ts';
import type { TableName, Tables } from '../tables.ts';

type LocatedRow = Record<'table' | 'schema' | 'name', string>;

/** Reads the schema of each table from the catalog, because only the server can resolve `search_path`. */
export function locateTables({ syntax: _, ...tables }: Tables) {
  const sought = Object.entries<Raw>({ ...tables }).map(([table, { sql: name }]) => [table, name]);

  return sql<LocatedRow>`
    select sought."table", nspname as schema, relname as name
    from (${values(sought)}) as sought ("table", name)
    join pg_class on pg_class.oid = to_regclass(sought.name)
    join pg_namespace on pg_namespace.oid = relnamespace
  `;
}

/** Qualifies the table names with the schemas from `locateTables`. A missing table keeps its name. */
export function located(tables: Tables, rows: readonly LocatedRow[]): Tables {
  const names = rows.map(row => [row.table, new Raw([row.schema, row.name].map(quoted).join('.'))]);

  return { ...tables, ...(Object.fromEntries(names) as Partial<Tables>) };
}

function quoted(name: unknown): string {
  return `"${String(name).replaceAll('"', '""')}"`;
}

/** Reads only the catalog: locking all tables in one statement could deadlock with a running migration. */
export function describeTables(tables: readonly TableName[]) {
  return sql<DescribedRow>`
    select
      sought.name,
      (
        select string_agg(attname, ',') from pg_attribute where attrelid = relation and attnum > 0 and not attisdropped
      ) as columns,
      (
        select string_agg(privilege, ',')
        from unnest(array['select', 'insert', 'update']) as privilege
        where not has_any_column_privilege(relation, privilege)
      ) as denied,
      current_setting('search_path') as search_path
    from (${values(tables.map(({ name, quoted }) => [name, quoted.sql]))}) as sought (name, quoted),
      to_regclass(sought.quoted) as relation
  `;
}

/** Turns off JIT compilation for this transaction, because it takes longer than the search for a page. */
export const searchSettings = sql`select set_config('jit', 'off', true)`;

/** Each statement keeps the application's own timeout if that is shorter. */
export const timeouts = {
  /** Makes the server cancel a statement of this transaction after 3 s, which JIT compilation alone could take. */
  statement: sql`
    select set_config('jit', 'off', true), case
      when current_setting('statement_timeout')::interval not between interval '1 ms' and interval '3 s'
      then set_config('statement_timeout', '3s', true)
    end
  `,
  /** Makes the server abort this transaction after 15 s of idle time. */
  idle: sql`
    select set_config('idle_in_transaction_session_timeout', '15s', true)
    where current_setting('idle_in_transaction_session_timeout')::interval not between interval '1 ms' and interval '15 s'
  `,
};
