import type { Logger } from 'mikro-orm-jobs';

/** Logs to standard error. Only the report goes to standard output. */
export function log(line: string): void {
  console.error(line);
}

/** The logger that the library writes to. */
export const logger: Logger = {
  info: ({ event, recovered }) => log(recovered ? `[${event}; recovered: ${recovered as number}]` : `[${event}]`),
  warn: (fields, message) => console.error(`[warning] ${message}`, fields),
  error: (fields, message) => console.error(`[error] ${message}`, fields),
};
