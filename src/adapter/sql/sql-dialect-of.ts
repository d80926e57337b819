import type { EntityManager } from '@mikro-orm/core';
import { UnsupportedDriverError } from '../../core/basics/errors.ts';
import { databaseOf } from '../../entities/database-of.ts';
import type { SqlDialect } from './dialect.ts';
import { mysqlDialect } from './mysql/mysql-dialect.ts';
import { postgresqlDialect } from './postgresql/postgresql-dialect.ts';
import { sqliteDialect } from './sqlite/sqlite-dialect.ts';

/** @throws UnsupportedDriverError if the driver has no dialect */
export function sqlDialectOf(em: EntityManager): SqlDialect {
  switch (databaseOf(em.getPlatform())) {
    case 'postgresql':
      return postgresqlDialect;
    case 'mysql':
      return mysqlDialect;
    case 'sqlite':
      return sqliteDialect;
    case null:
      throw new UnsupportedDriverError(em.getDriver().constructor.name);
  }
}
