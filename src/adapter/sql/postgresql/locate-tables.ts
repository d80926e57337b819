import { Raw, sql, values, type Row, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** Reads the schema of each table from the catalog, because only the server can resolve `search_path`. */
export function locateTables({ syntax: _, ...tables }: Tables): Statement {
  const sought = Object.entries<Raw>({ ...tables }).map(([table, { sql: name }]) => [table, name]);

  return sql`
    select sought."table", nspname as schema, relname as name
    from (${values(sought)}) as sought ("table", name)
    join pg_class on pg_class.oid = to_regclass(sought.name)
    join pg_namespace on pg_namespace.oid = relnamespace
  `;
}

/** Qualifies the table names with the schemas from `locateTables`. A missing table keeps its name. */
export function located(tables: Tables, rows: readonly Row[]): Tables {
  const names = rows.map(row => [row.table, new Raw([row.schema, row.name].map(quoted).join('.'))]);

  return { ...tables, ...(Object.fromEntries(names) as Partial<Tables>) };
}

function quoted(name: unknown): string {
  return `"${String(name).replaceAll('"', '""')}"`;
}
