import type { EntityManager } from '@mikro-orm/core';
import type { Logger } from '../../core/basics/logger.ts';
import { hasOneConnection } from './run.ts';

const blockedAfterMs = 5000;

/** Whether a transaction blocks all other queries of the ORM: on SQLite, on PGlite, and with a pool of one. */
export function blocksOtherQueries(em: EntityManager): boolean {
  return hasOneConnection(em) || em.config.get('pool')?.max === 1;
}

/**
 * Runs the callback of a transaction that holds the database's only connection, and logs `connection_blocked` if it
 * is still running after 5 s. A callback that awaits a query outside its transaction never ends, and nothing else
 * reports that.
 *
 * @param operation the call that opened the transaction, such as `job.transactional()`
 * @param fields identify the job or the message in the log
 */
export async function warnIfBlocking<T>(
  logger: Logger,
  operation: string,
  fields: object,
  work: () => T | Promise<T>,
): Promise<T> {
  const timer = setTimeout(() => {
    logger.warn(
      { event: 'connection_blocked', ...fields, operation, afterMs: blockedAfterMs },
      `${operation} holds the database's only connection, so all other queries of the application wait. If its ` +
        'callback awaits a query on another fork, such as `orm.em.fork()`, neither can finish: use the ' +
        "callback's EntityManager, or run that query before or after the transaction. In the callback, also await " +
        'no other system and no later step of a job',
    );
  }, blockedAfterMs).unref();

  try {
    return await work();
  } finally {
    clearTimeout(timer);
  }
}
