import type { StageResult } from '../core/job/snapshot.ts';
import type { Submission } from '../core/job/submission.ts';
import type { Message, OutboxOptions } from '../core/messages/message.ts';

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
  /**
   * Like `jobs.stage()`, in this transaction or its current savepoint. If it fails, everything is rolled back, even if
   * the error is caught.
   */
  stage(submission: Submission): Promise<StageResult>;
  stage(submissions: readonly Submission[]): Promise<StageResult[]>;
  readonly outbox: Outbox;
}

/** The transactional outbox: its messages are stored if and only if the transaction commits. */
export interface Outbox {
  /**
   * Serializes the message now, and stores it and its subscribers' jobs just before the commit. Adding
   * the same message again has no effect. If this call fails, everything is rolled back, even if the error is caught.
   * In a nested `em.transactional()`, the message is rolled back with that savepoint.
   *
   * @throws InvalidMessageError if the message or its options are invalid
   * @throws InvalidSubmissionError if a subscriber refuses the payload
   * @throws EntityManagerMismatchError outside this transaction and its open savepoints
   * @throws MessageContractError if a different message of this unit has the same id. If a different stored message has
   * it, the commit fails with this error, or with the `JobIdentityConflictError` of a subscriber's job.
   */
  add(message: Message, options?: OutboxOptions): void;
}

/**
 * The outcome of a delivery, and the reply to send to the broker.
 *
 * - `processed`: everything was committed.
 * - `already_processed`: an earlier delivery was committed, so the callback wasn't called.
 * - `failed`: everything was rolled back, and the failure was counted.
 * - `snoozed`: the callback threw a `SnoozeError`, which doesn't count as a failure.
 * - `dead_lettered`: a `PermanentError` or too many failures, in this delivery (with `error`) or an earlier one.
 * - `busy`: another delivery holds the message, or its retry isn't due yet.
 * - `lost`: the lease was lost, and everything was rolled back.
 * - `aborted`: your signal was aborted, and everything was rolled back. The message can be handled again immediately.
 */
export type Consumed =
  | { readonly outcome: 'processed' | 'already_processed'; readonly reply: 'ack' }
  | { readonly outcome: 'lost' | 'aborted'; readonly reply: 'requeue' }
  | { readonly outcome: 'busy' | 'snoozed'; readonly reply: 'requeue'; readonly retryAt: Date }
  | { readonly outcome: 'failed'; readonly reply: 'requeue'; readonly retryAt: Date; readonly error: unknown }
  | { readonly outcome: 'dead_lettered'; readonly reply: 'reject'; readonly error?: unknown };

/**
 * The result of one message of `unitOfWork.consumeBatch()`. Where `consume()` throws because of its message, a batch
 * returns one of two further outcomes, and handles the other messages:
 *
 * - `invalid`: the message is malformed, or its id was received with another name, version or content. No dead letter
 *   is stored.
 * - `refused`: the database refused the message's receipt, for example through a constraint or a trigger.
 */
export type BatchConsumed = Consumed | Refusal;

export type Refusal =
  | { readonly outcome: 'invalid'; readonly reply: 'reject'; readonly error: unknown }
  | { readonly outcome: 'refused'; readonly reply: 'requeue'; readonly error: unknown };
