import { consoleLogger, type Logger } from '../basics/logger.ts';

interface HasUnitOfWork {
  readonly unitOfWork: object;
}

/** Registered, because a transport and `Jobs` may come from different builds (ESM, CommonJS) of the package. */
const key = Symbol.for('mikro-orm-jobs.consumerLogger');

/** Sets the default logger of the broker consumers that handle their messages with this `Jobs`. */
export function setConsumerLogger({ unitOfWork }: HasUnitOfWork, logger: Logger): void {
  Object.defineProperty(unitOfWork, key, { value: logger });
}

/** The logger of a consumer whose broker has no `logger` option. */
export function consumerLoggerOf({ unitOfWork }: HasUnitOfWork): Logger {
  return (unitOfWork as { readonly [key]?: Logger })[key] ?? consoleLogger;
}
