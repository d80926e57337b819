import { Logger as NestLogger } from '@nestjs/common';
import { errorText } from '../core/basics/error-text.ts';
import type { LogFields, Logger } from '../core/basics/logger.ts';

/** Adapts Nest's logger. Fields are serialized into the message, because Nest prints an object over many lines. */
export function nestLogger(): Logger {
  const logger = new NestLogger('Jobs');

  return {
    info: (fields, message) => logger.log(lineOf(fields, message)),
    warn: (fields, message) => logger.warn(lineOf(fields, message)),
    error: (fields, message) => logger.error(lineOf(fields, message)),
  };
}

function lineOf({ error, ...fields }: LogFields, message: string): string {
  const line = `${message} ${JSON.stringify(fields)}`;
  if (error === undefined) {
    return line;
  }

  const text = errorText(error);
  // Omit the stack trace: startup failures recur, and the error's first line names the fix.
  return fields.event === 'start_failed' ? `${message}: ${text.split('\n')[0]}` : `${line}\n${text}`;
}
