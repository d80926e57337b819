import { tables } from './tables.ts';

// Frozen: a released migration is never edited. Change the tables in a later one.

/**
 * Each statement commits. It creates a table together with its indexes, so a run that failed halfway can be repeated.
 * The older row formats limit an indexed column to 191 characters.
 */
export function createTables(schema?: string): string[] {
  return Object.entries(tables).map(
    ([name, definition]) =>
      `create table if not exists ${qualified(name, schema)} (${definition}
      ) default character set utf8mb4 engine = InnoDB row_format = dynamic`,
  );
}

export function dropTables(schema?: string): string[] {
  return Object.keys(tables).map(name => `drop table if exists ${qualified(name, schema)}`);
}

function qualified(table: string, schema: string | undefined): string {
  return schema ? `\`${schema.replaceAll('`', '``')}\`.${table}` : table;
}
