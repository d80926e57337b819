import { permanentRefusal } from '../../core/basics/handler-errors.ts';
import { setNodeTimer } from '../../core/loops/waiting.ts';
import type { OrmConnection } from '../drivers/mikro-orm.ts';
import type { Boundary } from './state/transaction-record.ts';

/** Less than InnoDB's lock timeout, whose error would be retried. */
const patienceMs = 30_000;

/**
 * Rolls the transaction back if its own code waits too long for a write on another connection. The database sees no
 * deadlock there. A method with `@CreateRequestContext()` can't know that its flush keeps the rows locked.
 */
export function rollBackIfStuck<T>(connection: OrmConnection, boundary: Boundary, write: Promise<T>): Promise<T> {
  const cancel = setNodeTimer(patienceMs, () => {
    if (boundary.isCommitting || !boundary.record.isOpen) return;

    boundary.refuse(
      permanentRefusal(
        'A write or lock through a fork or `REQUIRES_NEW` has taken 30 s, so the transaction was rolled back, and that ' +
          'write may still commit. It probably waits for a row that a method with `@CreateRequestContext()` has locked in ' +
          'the transaction. Make it before or after the transaction.',
      ),
    );
    boundary.record.isClosed = true;
    connection.rollback(boundary.record.transaction).catch(boundary.refuse.bind(boundary));
  });

  return write.finally(cancel);
}
