import type { Platform } from '@mikro-orm/core';

/** Detects a supported database by the platform's features, because a bundler may have renamed its class. */
export function databaseOf(platform: Platform): 'postgresql' | 'mysql' | 'sqlite' | null {
  if (platform.getDefaultSchemaName() === 'public') {
    return 'postgresql';
  }

  if (platform.getDefaultCharset() === 'utf8mb4') {
    return 'mysql';
  }

  return platform.usesReturningStatement() && !platform.usesDefaultKeyword() ? 'sqlite' : null;
}
