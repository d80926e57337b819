import type { Platform } from '@mikro-orm/core';
import { databaseOf } from '../../entities/database-of.ts';
import { mysqlSyntax } from './mysql/mysql-syntax.ts';
import { standardSyntax, type Syntax } from './syntax.ts';

/** Separate from `sqlDialectOf`, because the dialects depend on `Tables`, which holds the syntax. */
export function syntaxOf(platform: Platform): Syntax {
  return databaseOf(platform) === 'mysql' ? mysqlSyntax : standardSyntax;
}
