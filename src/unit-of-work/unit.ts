import type { Message, OutboxOptions } from '../core/messages/message.ts';
import type { StageResult } from '../core/job/snapshot.ts';
import type { Submission } from '../core/job/submission.ts';

/**
 * The argument of a `jobs.unitOfWork.execute()` or `consume()` callback. Everything in it belongs to one transaction:
 * business rows, jobs, outbox messages and the row that marks the incoming message as processed. It can't be used
 * concurrently, or after the callback has ended.
 */
export interface Unit<Em> {
  /**
   * The transaction's EntityManager. Inside the callback, the global EntityManager resolves to it. Changes are flushed
   * when the callback returns. `begin`, `commit` and `rollback` throw `UnitControlError`: return to commit, throw to
   * roll back.
   */
  readonly em: Em;
  /** Aborted when your own signal is aborted, or when the delivery loses its lease. Nothing is committed then. */
  readonly signal: AbortSignal;
  /** Like `jobs.stage()`, in this transaction. If it fails, everything is rolled back, even if the error is caught. */
  stage(submission: Submission): Promise<StageResult>;
  stage(submissions: readonly Submission[]): Promise<StageResult[]>;
  readonly outbox: Outbox;
}

/** The transactional outbox: its messages are stored if and only if the transaction commits. */
export interface Outbox {
  /**
   * Serializes the message now, and stores it just before the commit, as `pending` in `durable_outbox_message`. Adding
   * the same message again has no effect. If this call fails, everything is rolled back, even if the error is caught.
   *
   * @throws InvalidMessageError if the message or its options are invalid
   * @throws EntityManagerMismatchError inside `em.transactional()`, because a message can't belong to a savepoint
   * @throws MessageContractError if a different message of this unit has the same id. If a different stored message has
   * it, the commit fails with this error.
   */
  add(message: Message, options?: OutboxOptions): void;
}
