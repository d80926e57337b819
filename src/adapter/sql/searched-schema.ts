import type { EntityManager } from '@mikro-orm/core';
import { sqlDialectOf } from './sql-dialect-of.ts';
import { syntaxOf } from './syntax-of.ts';

const qualifiedTable = /(["`])((?:(?!\1).|\1\1)+)\1\.\1\w*durable_/;

/**
 * Says where the database looks for the library's tables, for a `SchemaMissingError`.
 *
 * @param sql a statement or a table's quoted name. It has the schema of the caller's fork, which `em` may lack.
 * @param searchPath unknown after a failed statement, because PostgreSQL then refuses the transaction's queries
 */
export function searchedSchema(em: EntityManager, sql: string, searchPath?: string): string {
  const [, quote = '', escaped] = qualifiedTable.exec(sql) ?? [];
  const schema = escaped?.replaceAll(quote + quote, quote);
  const dbName = em.config.get('dbName') ?? '';

  if (syntaxOf(em.getPlatform()).schemasAreDatabases) {
    return `the database "${schema ?? dbName}"`;
  }
  if (sqlDialectOf(em).hasOneWriter) {
    // The URL of a libSQL database may contain a token.
    return `the database "${schema ?? (dbName.includes('://') ? 'main' : dbName.split('?')[0])}"`;
  }

  return schema === undefined
    ? `the connection's search_path (${searchPath ?? 'by default, the schema "public"'})`
    : `the schema "${schema}"`;
}
