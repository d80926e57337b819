import { MikroORM, type EntityMetadata, type EntityProperty, type Platform } from '@mikro-orm/core';
import type { Check } from './check-constraint.ts';
import { FixedStringType } from './column-types.ts';
import type { Index } from './create-index.ts';
import { databaseOf } from './database-of.ts';

/**
 * A string type that adapts its entity's CHECK constraints and indexes to the database when MikroORM asks for the
 * column type. Each table with constraints or indexes uses it for one column.
 *
 * - On PostgreSQL, the constraints are replaced with their PostgreSQL variants.
 * - MikroORM 6 can't introspect CHECK constraints on SQLite, so there they become part of the column type. As table
 *   constraints, every schema diff would find them missing and add them with a statement that SQLite doesn't support.
 */
export class CheckedStringType extends FixedStringType {
  override getColumnType(prop: EntityProperty, platform: Platform): string {
    const type = super.getColumnType(prop, platform);
    if (!this.meta) return type; // The first call comes before the type is attached to an entity.

    if (databaseOf(platform) === 'mysql') {
      return type;
    }
    if (databaseOf(platform) === 'postgresql') {
      usePostgreSqlChecks(this.meta);

      return type;
    }

    useSqliteIndexes(this.meta);

    return readsChecks(platform) ? type : [type, ...takeChecks(this.meta)].join(' ');
  }
}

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
