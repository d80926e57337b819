import type { EntityProperty, Platform } from '@mikro-orm/core';
import { FixedStringType } from './column-types.ts';
import { schemaDialectOf } from './schema-dialect.ts';

/**
 * A string type that adapts its entity's CHECK constraints and indexes to the database when MikroORM asks for the
 * column type. Each table with constraints or indexes uses it for one column.
 */
export class CheckedStringType extends FixedStringType {
  override getColumnType(prop: EntityProperty, platform: Platform): string {
    const type = super.getColumnType(prop, platform);
    if (!this.meta) return type; // The first call comes before the type is attached to an entity.

    return [type, ...(schemaDialectOf(platform).adaptConstraints?.(this.meta, platform) ?? [])].join(' ');
  }
}
