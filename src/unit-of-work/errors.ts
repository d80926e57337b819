import { isDataException, isRowRejected } from '../adapter/sql/database-errors.ts';
import { isJobsError, JobsError } from '../core/basics/errors.ts';
import type { Refusal } from './unit.ts';

/**
 * The callback of `jobs.unitOfWork.execute()` or `consume()` caught an error that forces a rollback (from a nested
 * `execute`, `stage`, `outbox.add` or a statement) and returned. Everything was rolled back; `cause` is that error.
 */
export class UnitRolledBackError extends JobsError {
  readonly code = 'UNIT_ROLLED_BACK';

  constructor(what: string, options?: ErrorOptions) {
    super(
      `The unit of work was rolled back although its callback returned: ${what}. Catching such an error ` +
        "doesn't prevent the rollback.",
      options,
    );
  }
}

/** The `unit` argument of a `jobs.unitOfWork` callback was used after that callback had ended. */
export class UnitEndedError extends JobsError {
  readonly code = 'UNIT_ENDED';

  constructor(what: string) {
    super(
      `\`${what}\` was used after its unit of work had ended. Await everything that the callback starts, and ` +
        "don't keep a reference to the unit.",
    );
  }
}

/** A nested `execute` was called while another one was running. They would share an EntityManager. */
export class ConcurrentUnitError extends JobsError {
  readonly code = 'CONCURRENT_UNIT';

  constructor() {
    super(
      'Two nested calls of `execute` ran at the same time, but they share a transaction and an EntityManager. ' +
        'Await the first before the second.',
    );
  }
}

/** The callback tried to begin, commit or roll back the transaction, which belongs to `jobs.unitOfWork`. */
export class UnitControlError extends JobsError {
  readonly code = 'UNIT_CONTROL';

  constructor(what: string) {
    super(
      `The callback called ${what}, but its transaction belongs to the unit of work: return to commit, throw to roll back. ` +
        '`em.flush()` and `em.transactional()` (a savepoint) may be used.',
    );
  }
}

/** The delivery lost its lease on the message: the lease expired, or another delivery took over. Nothing was stored. */
export class MessageLostError extends JobsError {
  readonly code = 'MESSAGE_LOST';
  readonly messageId: string;
  readonly consumer: string;

  constructor(messageId: string, consumer: string) {
    super(
      `This delivery lost its lease on message "${messageId}" for consumer "${consumer}", so nothing was ` +
        'written. If this recurs, increase `unitOfWork.lease`.',
    );
    this.messageId = messageId;
    this.consumer = consumer;
  }
}

/** What an error of `consume()` says about its message. Null if it says nothing, as in an outage. */
export function refusalFor(error: unknown): Refusal | null {
  const code = isJobsError(error) ? error.code : null;
  if (code === 'MESSAGE_CONTRACT' || code === 'INVALID_MESSAGE') {
    return { outcome: 'invalid', reply: 'reject', error };
  }

  const isAboutRow = code === 'MESSAGE_REFUSED' || isRowRejected(error) || isDataException(error);
  return isAboutRow ? { outcome: 'refused', reply: 'requeue', error } : null;
}
