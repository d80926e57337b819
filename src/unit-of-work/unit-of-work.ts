import type { EntityManager } from '@mikro-orm/core';
import type { Message } from '../core/messages/message.ts';
import { durationMs, type Duration } from '../core/basics/duration.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import { microsOfMs } from '../core/basics/time.ts';
import { traceContextOf, type TraceContext } from '../core/job/trace-context.ts';
import { ClockJumpGuard } from '../core/loops/clock-jump-guard.ts';
import type { Consumed } from './consumed.ts';
import type { UnitOfWorkDependencies } from './dependencies.ts';
import { MessageConsumer } from './message-consumer.ts';
import { resolveUnitOfWorkOptions } from './options.ts';
import { pruneReceipts } from './prune-receipts.ts';
import type { Unit } from './unit.ts';
import { UnitTransactions } from './unit-transactions.ts';

export interface ExecuteOptions {
  /** If it is aborted before the commit, everything is rolled back. */
  readonly signal?: AbortSignal;
}

export interface ConsumeOptions extends ExecuteOptions {
  /** The trace context that came with the message, for telemetry. An invalid one is ignored. @default none */
  readonly trace?: Partial<TraceContext> | null;
}

export interface PruneOptions {
  readonly olderThan: Duration;
}

/**
 * Runs work in transactions of its own. Each holds the business rows, the staged jobs, the outgoing messages, and the
 * receipt of the message that is handled. One instance serves the whole application; each call makes its own unit.
 */
export class UnitOfWork<Em extends EntityManager> {
  readonly #dependencies: UnitOfWorkDependencies<Em>;
  readonly #transactions: UnitTransactions<Em>;
  readonly #consumer: MessageConsumer<Em>;
  readonly #clockGuard: ClockJumpGuard;

  /** @throws InvalidOptionError */
  constructor(dependencies: UnitOfWorkDependencies<Em>) {
    this.#dependencies = dependencies;
    this.#clockGuard = new ClockJumpGuard(dependencies.clock, dependencies.logger);
    this.#transactions = new UnitTransactions(dependencies);
    this.#consumer = new MessageConsumer(
      dependencies,
      this.#transactions,
      resolveUnitOfWorkOptions(dependencies.options),
    );
  }

  /**
   * Calls `work` in a new READ COMMITTED transaction, flushes when it has returned, writes the outgoing messages and
   * commits. If `work` throws, everything is rolled back and you get its error.
   *
   * Inside the work of another call it joins that transaction, without a savepoint. If the inner call fails, the outer
   * one is rolled back, even if the error is caught. Two inner calls at the same time are refused.
   *
   * @throws InvalidOptionError before anything is sent
   * @throws AmbientTransactionError inside a transaction that no unit of work has opened
   * @throws ConnectionTimeoutError if no connection was free in time
   * @throws UnitRolledBackError if `work` returned after catching an error that can't be undone
   */
  async execute<T>(work: (unit: Unit<Em>) => Promise<T>, options?: ExecuteOptions): Promise<T> {
    checkWork(work);
    const signal = signalOf(options);

    return this.#transactions.joinOrOpen('unitOfWork.execute()', work, signal);
  }

  /**
   * Handles a message once for each consumer: everything that `work` writes is committed together with the message's
   * receipt, so a redelivery finds both or neither. If `work` fails, this doesn't throw; the answer says what to tell
   * the broker.
   *
   * It throws if the call is wrong, or if the database can't answer or store the failure. Requeue the delivery then,
   * unless stated otherwise below. If `work` wasn't called, no failure is counted.
   *
   * @throws InvalidMessageError, InvalidOptionError before anything is sent
   * @throws AmbientTransactionError inside a transaction, including that of a unit of work
   * @throws ConnectionTimeoutError if no connection was free in time
   * @throws MessageContractError if the id was received with another name, version or content; reject the delivery
   */
  async consume(
    message: Message,
    consumer: string,
    work: (unit: Unit<Em>) => Promise<void>,
    options?: ConsumeOptions,
  ): Promise<Consumed> {
    checkWork(work);
    const signal = signalOf(options, ['signal', 'trace']);

    return this.#consumer.consume(message, consumer, work, signal, traceContextOf(options?.trace));
  }

  /**
   * Deletes the receipts of messages that were processed longer ago than `olderThan`, and returns how many. Nothing else
   * deletes them. If such a message is delivered once more, it is handled again, so keep them for as long as your broker
   * may redeliver. Unfinished and dead-lettered messages stay. For an hour after it finds that the clock has jumped
   * ahead, it deletes nothing and returns 0.
   *
   * @throws InvalidOptionError, AmbientTransactionError before anything is sent
   * @throws ConnectionTimeoutError if no connection was free in time
   */
  async prune(options: PruneOptions): Promise<number> {
    const olderThanMs = durationMs(checkKnown(options, ['olderThan']).olderThan, 'olderThan');
    const { session, connectionLimit } = this.#dependencies;
    const operation = 'unitOfWork.prune()';
    this.#transactions.refuseTransaction(operation);

    const now = await this.#clockGuard.now();
    return now === null
      ? 0
      : pruneReceipts(session.within({ ...connectionLimit, operation }), now - microsOfMs(olderThanMs));
  }
}

/** Before anything is written: a receipt would be held until its lease lapses. */
function checkWork(work: unknown): void {
  if (typeof work !== 'function') {
    throw new InvalidOptionError('work', 'be a function', work);
  }
}

function signalOf(options: ExecuteOptions = {}, known: readonly string[] = ['signal']): AbortSignal | undefined {
  const { signal } = checkKnown(options, known);
  if (signal !== undefined && typeof signal?.throwIfAborted !== 'function') {
    throw new InvalidOptionError('signal', 'be an AbortSignal', signal);
  }

  return signal;
}
