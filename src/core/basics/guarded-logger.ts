import type { LogFields, Logger } from './logger.ts';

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
