import type { EntityManager } from '@mikro-orm/core';
import type { Clock } from '../../core/basics/clock.ts';
import { PostgresqlPreparedStatements } from './postgresql-prepared-statements.ts';
import type { PreparedStatements } from './prepared-statements.ts';
import type { SqlDialect } from '../sql/dialect.ts';
import { SqlitePreparedStatements } from './sqlite-prepared-statements.ts';

/** Returns null if prepared statements are disabled, so that everything is sent as plain SQL. */
export function preparedStatementsOf(
  em: EntityManager,
  dialect: SqlDialect,
  clock: Clock,
  isWanted?: boolean,
): PreparedStatements | null {
  if (isWanted === false) {
    return null;
  }

  switch (dialect.preparedStatements) {
    case 'named':
      return new PostgresqlPreparedStatements(em, clock, isWanted);
    case 'none':
      return null;
    case 'handles':
      return new SqlitePreparedStatements(em);
  }
}
