import { BooleanType, IntegerType, p, StringType, TextType, type EntityProperty, type Platform } from '@mikro-orm/core';
import { schemaDialectOf } from './schema-dialect.ts';

// MikroORM resolves its built-in types through the application's `discovery.getMappedType`, but uses a subclass as it
// is. These subclasses therefore keep the library's column types fixed. While that option is set, the schema diff
// ignores their types.

class FixedStringType extends StringType {
  override getColumnType(prop: EntityProperty, platform: Platform): string {
    const { collation, adaptEntity } = schemaDialectOf(platform);
    if (platform.getConfig().get('discovery').getMappedType !== undefined) {
      keepExistingTypes(Object.values(this.meta?.properties ?? {}));
    }
    if (this.meta) adaptEntity?.(this.meta);

    const type = super.getColumnType(prop, platform);
    return collation === undefined ? type : `${type} ${collation}`;
  }
}

class FixedTextType extends TextType {
  override getColumnType(prop: EntityProperty, platform: Platform): string {
    return schemaDialectOf(platform).textType ?? super.getColumnType(prop, platform);
  }
}

class FixedIntegerType extends IntegerType {}

class FixedBooleanType extends BooleanType {}

/** Properties whose column types are those of the shipped migrations, whatever the application's type mapping is. */
export const column = {
  string: () => p.type(FixedStringType).$type<string>(),
  text: () => p.type(FixedTextType).$type<string>(),
  integer: () => p.type(FixedIntegerType).$type<number>(),
  bigint: () => p.bigint('number'),
  boolean: () => p.type(FixedBooleanType).$type<boolean>(),
};

/**
 * Tables that were generated with the application's mapping may have other types, such as `text` for `varchar`. They
 * work, and converting them would rewrite the tables under an exclusive lock, so the schema diff leaves the types
 * alone. `FixedStringType` calls this for all columns of its entity, and every entity has a string column.
 */
function keepExistingTypes(properties: readonly EntityProperty[]): void {
  for (const property of properties) {
    property.ignoreSchemaChanges = ['type'];
  }
}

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
