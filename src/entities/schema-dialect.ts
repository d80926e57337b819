import { MikroORM, type EntityMetadata, type Platform } from '@mikro-orm/core';
import type { Check, Index } from './constraints.ts';
import { databaseOf } from './database-of.ts';
import { mysqlCollation, useMysqlSchema } from './mysql-schema.ts';

/** How the entities' columns, constraints and indexes differ on one database. */
interface SchemaDialect {
  /** Follows the type of each string column, if the default collation doesn't compare bytes. */
  readonly collation?: string;
  /** Replaces `text`, if that can't hold a payload. */
  readonly textType?: string;
  /** Called at least once for every entity. */
  readonly adaptEntity?: (meta: EntityMetadata) => void;
  /** Called for an entity with constraints or indexes. Returns the constraints that must be part of a column's type. */
  readonly adaptConstraints?: (meta: EntityMetadata, platform: Platform) => readonly string[];
}

export function schemaDialectOf(platform: Platform): SchemaDialect {
  return dialects[databaseOf(platform) ?? 'sqlite'];
}

const dialects = {
  postgresql: {
    adaptConstraints: meta => {
      usePostgreSqlChecks(meta);
      return [];
    },
  },
  mysql: { collation: mysqlCollation, textType: `mediumtext ${mysqlCollation}`, adaptEntity: useMysqlSchema },
  sqlite: {
    // MikroORM 6 can't introspect CHECK constraints on SQLite. As table constraints, every schema diff would find them
    // missing and add them with a statement that SQLite doesn't support.
    adaptConstraints: (meta, platform) => {
      useSqliteIndexes(meta);
      return readsChecks(platform) ? [] : takeChecks(meta);
    },
  },
} satisfies Record<string, SchemaDialect>;

/** Switches the constraints to their PostgreSQL variants. Those added by the application are unchanged. */
function usePostgreSqlChecks(meta: EntityMetadata): void {
  meta.checks = meta.checks.flatMap(check => {
    const { onPostgreSql = check.expression } = check as Partial<Check>;
    return onPostgreSql === null ? [] : [{ ...check, expression: onPostgreSql }];
  });
}

/** Switches the indexes to their SQLite variants, where the schema qualifies the index name, not the table name. */
function useSqliteIndexes(meta: EntityMetadata): void {
  meta.indexes = meta.indexes.map(index => ({
    ...index,
    expression: ((index as Partial<Index>).onSqlite as typeof index.expression) ?? index.expression,
  }));
}

function takeChecks(meta: EntityMetadata): string[] {
  return meta.checks.splice(0).map(({ name, expression }) => `constraint ${name} check (${expression as string})`);
}

function readsChecks(platform: Platform): boolean {
  const isMajor6 = 'initSync' in MikroORM;
  const schema = platform.getSchemaHelper() as { supportsSchemaConstraints(): boolean } | undefined;

  return !isMajor6 || schema?.supportsSchemaConstraints() !== false;
}
