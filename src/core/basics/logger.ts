import { InvalidOptionError } from './errors.ts';

/** Receives log entries; a pino logger is compatible. Every entry has a stable `event` field. */
export interface Logger {
  info(fields: LogFields, message: string): void;
  warn(fields: LogFields, message: string): void;
  error(fields: LogFields, message: string): void;
}

/** The structured fields of a log entry. */
export interface LogFields {
  /** A stable name, for example `attempt_lost`. */
  readonly event: string;
  readonly error?: unknown;
  readonly [field: string]: unknown;
}

/* oxlint-disable no-console -- the one place that writes there */
/** The default logger. Writes warnings and errors to the console, and drops `info` entries. */
export const consoleLogger: Logger = {
  info: () => {},
  warn: (fields, message) => console.warn(`[mikro-orm-jobs] ${message}`, fields),
  error: (fields, message) => console.error(`[mikro-orm-jobs] ${message}`, fields),
};
/* oxlint-enable no-console */

/** @throws InvalidOptionError unless the logger has `info`, `warn` and `error` methods */
export function checkedLogger(logger: Logger): Logger {
  const isLogger = (['info', 'warn', 'error'] as const).every(level => typeof logger?.[level] === 'function');
  if (!isLogger) {
    throw new InvalidOptionError('logger', 'have the methods `info`, `warn` and `error`, like a pino logger', logger);
  }

  return logger;
}

/**
 * Wraps the application's logger and swallows its errors, so that a failing log transport can't end a background loop,
 * such as an executor's polling.
 */
export function guardedLogger(logger: Logger): Logger {
  const guarded = (write: (fields: LogFields, message: string) => void) => (fields: LogFields, message: string) => {
    try {
      write(fields, message);
    } catch {
      // The logger itself failed, so the error can't be reported.
    }
  };

  return {
    info: guarded((fields, message) => logger.info(fields, message)),
    warn: guarded((fields, message) => logger.warn(fields, message)),
    error: guarded((fields, message) => logger.error(fields, message)),
  };
}
