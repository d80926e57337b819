import type { Platform } from '@mikro-orm/core';

/** Detects a supported database by the platform's features, because a bundler may have renamed its class. */
export function databaseOf(platform: Platform): 'postgresql' | 'sqlite' | null {
  if (platform.getDefaultSchemaName() === 'public') {
    return 'postgresql';
  }

  return platform.usesReturningStatement() && !platform.usesDefaultKeyword() ? 'sqlite' : null;
}
