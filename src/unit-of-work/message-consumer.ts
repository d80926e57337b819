import type { EntityManager } from '@mikro-orm/core';
import { errorText } from '../core/basics/error-text.ts';
import { checkedDelivery, type Delivery, type Message } from '../core/messages/message.ts';
import { dateOf, microsOfMs, type Micros } from '../core/basics/time.ts';
import type { TraceContext } from '../core/job/trace-context.ts';
import { allOf } from './unit-transactions.ts';
import type { Consumed } from './consumed.ts';
import type { UnitOfWorkDependencies } from './dependencies.ts';
import { MessageLostError } from './errors.ts';
import { Inbox } from './inbox.ts';
import { ReceiptKeeper } from './receipt-keeper.ts';
import type { ResolvedUnitOfWorkOptions } from './options.ts';
import type { Acquired, Receipt } from '../adapter/sql/messages/receipt.ts';
import type { LastWrite } from './running-unit.ts';
import type { Unit } from './unit.ts';
import type { UnitTransactions } from './unit-transactions.ts';
import { verdictFor, type Verdict } from './verdict.ts';

const operation = 'unitOfWork.consume()';

type Work<Em> = (unit: Unit<Em>) => Promise<void>;

/** Takes a message, has it handled in a unit that ends with its receipt's completion, and takes down what became of it. */
export class MessageConsumer<Em extends EntityManager> {
  readonly #dependencies: UnitOfWorkDependencies<Em>;
  readonly #transactions: UnitTransactions<Em>;
  readonly #options: ResolvedUnitOfWorkOptions;
  readonly #inbox: Inbox;

  constructor(
    dependencies: UnitOfWorkDependencies<Em>,
    transactions: UnitTransactions<Em>,
    options: ResolvedUnitOfWorkOptions,
  ) {
    this.#dependencies = dependencies;
    this.#transactions = transactions;
    this.#options = options;
    const { session, connectionLimit, clock } = dependencies;
    this.#inbox = new Inbox(session.within({ ...connectionLimit, operation }), clock, options.leaseMs);
  }

  async consume(
    message: Message,
    consumer: string,
    work: Work<Em>,
    given: AbortSignal | undefined,
    trace: TraceContext | null,
  ): Promise<Consumed> {
    const delivery = checkedDelivery(message, consumer);
    this.#transactions.refuseTransaction(operation);

    const signal = allOf(given);
    const { telemetry } = this.#dependencies;
    return telemetry === undefined
      ? this.#handle(delivery, work, signal)
      : telemetry.receive({ message, consumer, trace }, () => this.#handle(delivery, work, signal));
  }

  async #handle(delivery: Delivery, work: Work<Em>, signal: AbortSignal): Promise<Consumed> {
    const acquired = await this.#acquire(delivery, signal);

    switch (acquired?.answer) {
      case undefined:
        return { outcome: 'aborted', reply: 'requeue' };
      case 'already_processed':
        return { outcome: 'already_processed', reply: 'ack' };
      case 'dead_lettered':
        return { outcome: 'dead_lettered', reply: 'reject' };
      case 'busy':
        return { outcome: 'busy', reply: 'requeue', retryAt: dateOf(acquired.until) };
      case 'acquired':
        return this.#process(acquired.receipt, work, signal);
    }
  }

  /** Null: the caller's signal was aborted. */
  async #acquire(delivery: Delivery, signal: AbortSignal): Promise<Acquired | null> {
    const { clock } = this.#dependencies;
    const { busyWaitMs, busyCheckEveryMs } = this.#options;
    const giveUpAt = clock.now() + microsOfMs(busyWaitMs);

    while (!signal.aborted) {
      const acquired = await this.#inbox.acquire(delivery);
      if (acquired.answer !== 'busy' || clock.now() + microsOfMs(busyCheckEveryMs) > giveUpAt) {
        return acquired;
      }

      await this.#dependencies.delay(busyCheckEveryMs, signal).catch((error: unknown) => {
        if (!signal.aborted) throw error;
      });
    }

    return null;
  }

  async #process(receipt: Receipt, work: Work<Em>, signal: AbortSignal): Promise<Consumed> {
    const keeper = this.#keep(receipt);
    const complete: LastWrite = async transaction => {
      keeper.stop();
      if (!(await this.#inbox.complete(transaction, receipt))) {
        throw new MessageLostError(receipt.messageId, receipt.consumer);
      }
      return true;
    };

    let hasBegun = false;
    const begin: Work<Em> = unit => {
      hasBegun = true;
      return work(unit);
    };

    try {
      await this.#transactions.open(operation, begin, allOf(signal, keeper.signal), complete);

      return { outcome: 'processed', reply: 'ack' };
    } catch (error) {
      // Failed, the delivery still holds its message until that is taken down; lost, it writes nothing any more.
      return keeper.signal.aborted || error instanceof MessageLostError
        ? lost
        : await this.#afterFailure(receipt, error, hasBegun, signal);
    } finally {
      await keeper.end();
    }
  }

  #keep(receipt: Receipt): ReceiptKeeper {
    const { clock, logger } = this.#dependencies;
    const keeper = new ReceiptKeeper(
      {
        clock,
        logger,
        leaseMs: this.#options.leaseMs,
        delay: (ms, signal) => this.#dependencies.delay(ms, signal),
        renew: held => this.#inbox.renew(held),
      },
      receipt,
    );
    // Work's transaction has SQLite's only connection: a renewal would wait for its end, and then renew nothing.
    if (!this.#dependencies.dialect.hasOneWriter) {
      keeper.start();
    }

    return keeper;
  }

  async #afterFailure(receipt: Receipt, error: unknown, hasBegun: boolean, signal: AbortSignal): Promise<Consumed> {
    const now = this.#dependencies.clock.now();
    // Work that never ran, as there was no connection for it, says nothing about its message.
    const verdict: Verdict | Released =
      signal.aborted || !hasBegun
        ? { kind: 'released', nextAttemptAt: now }
        : verdictFor(error, receipt.failureCount, this.#options, now, this.#dependencies.random());

    if (!(await this.#record(receipt, verdict, error))) {
      return lost;
    }

    switch (verdict.kind) {
      case 'released':
        if (!signal.aborted) throw error;
        return { outcome: 'aborted', reply: 'requeue' };
      case 'snoozed':
        return { outcome: 'snoozed', reply: 'requeue', retryAt: dateOf(verdict.nextAttemptAt) };
      case 'failed':
        return { outcome: 'failed', reply: 'requeue', retryAt: dateOf(verdict.nextAttemptAt), error };
      case 'dead_lettered':
        return { outcome: 'dead_lettered', reply: 'reject', error };
    }
  }

  /** False: the message is held no more. */
  async #record(receipt: Receipt, verdict: Verdict | Released, error: unknown): Promise<boolean> {
    try {
      switch (verdict.kind) {
        case 'released':
        case 'snoozed':
          return await this.#inbox.postpone(receipt, verdict.nextAttemptAt);
        case 'failed':
          return await this.#inbox.fail(receipt, errorText(error), verdict.nextAttemptAt);
        case 'dead_lettered':
          return await this.#inbox.fail(receipt, errorText(error), null);
      }
    } catch (failure) {
      const { messageId, consumer } = receipt;
      this.#dependencies.logger.error(
        { event: 'message_failure_not_recorded', messageId, consumer, error },
        'could not record the outcome of a message; it can be handled again when its lease expires',
      );
      throw failure;
    }
  }
}

interface Released {
  readonly kind: 'released';
  readonly nextAttemptAt: Micros;
}

const lost: Consumed = Object.freeze({ outcome: 'lost', reply: 'requeue' });
