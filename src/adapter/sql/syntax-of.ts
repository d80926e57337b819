import type { Platform } from '@mikro-orm/core';
import { databaseOf } from '../../entities/database-of.ts';
import { mysqlSyntax } from './mysql/mysql-syntax.ts';
import { sqliteSyntax } from './sqlite/sqlite-syntax.ts';
import { standardSyntax, type Syntax } from './syntax.ts';

/** Separate from `sqlDialectOf`, because the dialects depend on `Tables`, which holds the syntax. */
export function syntaxOf(platform: Platform): Syntax {
  const database = databaseOf(platform);
  return database === 'mysql' ? mysqlSyntax : database === 'sqlite' ? sqliteSyntax : standardSyntax;
}
