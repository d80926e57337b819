import { BooleanType, IntegerType, p, StringType, TextType, type EntityProperty, type Platform } from '@mikro-orm/core';
import { databaseOf } from './database-of.ts';
import { mysqlCollation, useMysqlSchema } from './mysql-schema.ts';

// MikroORM resolves its built-in types through the application's `discovery.getMappedType`, but uses a subclass as it
// is. These subclasses therefore keep the library's column types fixed.

export class FixedStringType extends StringType {
  override getColumnType(prop: EntityProperty, platform: Platform): string {
    if (databaseOf(platform) === 'mysql') {
      if (this.meta) useMysqlSchema(this.meta);
      return `${super.getColumnType(prop, platform)} ${mysqlCollation}`;
    }
    if (platform.getConfig().get('discovery').getMappedType !== undefined) {
      keepExistingTypes(Object.values(this.meta?.properties ?? {}));
    }

    return super.getColumnType(prop, platform);
  }
}

class FixedTextType extends TextType {
  override getColumnType(prop: EntityProperty, platform: Platform): string {
    // MySQL's `text` holds only 64 KiB.
    return databaseOf(platform) === 'mysql' ? `mediumtext ${mysqlCollation}` : super.getColumnType(prop, platform);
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
