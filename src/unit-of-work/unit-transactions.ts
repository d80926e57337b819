import type { EntityManager } from '@mikro-orm/core';
import { withAcquireTimeout } from '../adapter/connection/run.ts';
import { CreationClock } from '../core/basics/clock.ts';
import { AmbientTransactionError } from '../core/basics/errors.ts';
import { AsyncVariable } from '../core/loops/async-context.ts';
import type { UnitOfWorkDependencies } from './dependencies.ts';
import { UnitRolledBackError } from './errors.ts';
import { Frame } from './frame.ts';
import { PendingMessages } from './pending-messages.ts';
import { RunningUnit, type LastWrite } from './running-unit.ts';
import type { Unit } from './unit.ts';

type Work<Em, T> = (unit: Unit<Em>) => Promise<T>;

/** Opens the transactions of `jobs.unitOfWork` (units), and tracks the current unit in the async context. */
export class UnitTransactions<Em extends EntityManager> {
  readonly #dependencies: UnitOfWorkDependencies<Em>;
  readonly #creationClock: CreationClock;
  readonly #frames = new AsyncVariable<Frame<Em>>();

  constructor(dependencies: UnitOfWorkDependencies<Em>) {
    this.#dependencies = dependencies;
    this.#creationClock = new CreationClock(dependencies.clock);
  }

  /** Joins the current unit if called from its callback; otherwise opens a transaction. */
  joinOrOpen<T>(operation: string, work: Work<Em, T>, signal: AbortSignal | undefined): Promise<T> {
    const outer = this.#frames.get();

    return outer === undefined || outer.hasUnitEnded
      ? this.open(operation, work, anySignal(signal), noLastWrite)
      : outer.join(anySignal(outer.signal, signal), frame => this.#frames.run(frame, () => work(frame.unit)));
  }

  /** @throws AmbientTransactionError inside a transaction, a unit's included */
  refuseTransaction(operation: string): void {
    if (this.#frames.get()?.hasUnitEnded === false) {
      throw new AmbientTransactionError(
        operation,
        'It opens its own transaction, so call it outside any unit of work.',
      );
    }

    this.#dependencies.refuseAmbientTransaction(operation);
  }

  async open<T>(operation: string, work: Work<Em, T>, signal: AbortSignal, lastWrite: LastWrite): Promise<T> {
    signal.throwIfAborted();
    this.refuseTransaction(operation);
    const { dialect, session, connectionLimit } = this.#dependencies;
    let unit: RunningUnit<Em> | undefined;
    let isCommitted = false;

    try {
      const result = await withAcquireTimeout({ ...connectionLimit, operation }, async begun => {
        const begin = await session.prepareTransaction();

        return this.#dependencies.fork().transactional(
          async em => {
            begun();
            await begin(em, signal);
            // Resolve the tables now: the callback may switch to a tenant's schema, but inbox and outbox rows must stay
            // in the schema where consumers and the outbox relay read them.
            const tables = await session.locatedTables(session.inTransaction(em).read);
            unit = new RunningUnit(
              em as unknown as Em,
              signal,
              session.inTransaction(em, tables),
              new PendingMessages(this.#creationClock, this.#dependencies),
              lastWrite,
            );
            const frame = new Frame(unit, signal, (own, ...given) => this.#dependencies.stage(own, ...given));
            const inFrame = () => this.#frames.run(frame, () => work(frame.unit));

            return unit.work(() => this.#dependencies.inContext(inFrame, em as unknown as Em));
          },
          { ...dialect.transactionOptions },
        );
      });
      isCommitted = unit!.isComplete;
      if (!isCommitted) {
        throw new UnitRolledBackError('its transaction had been ended by other code');
      }
      if (unit!.hasMessages) {
        this.#dependencies.notifyRelays();
      }

      return result;
    } catch (error) {
      throw unit?.hasReturned && isAbortedTransaction(error)
        ? new UnitRolledBackError('a statement had failed', { cause: error })
        : error;
    } finally {
      unit?.end(isCommitted);
    }
  }
}

const noLastWrite = async (): Promise<boolean> => false;

/**
 * Whether a statement was refused because an earlier one had failed: by PostgreSQL (`in_failed_sql_transaction`), or by
 * the library, where the database would autocommit it.
 */
function isAbortedTransaction(error: unknown): boolean {
  const { code, cause } = (error ?? {}) as { readonly code?: unknown; readonly cause?: unknown };

  return code === '25P02' || (code === 'TRANSACTION_ENDED' && cause !== undefined);
}

/** Returns a signal that is aborted as soon as any of these is. */
export function anySignal(...signals: ReadonlyArray<AbortSignal | undefined>): AbortSignal {
  return AbortSignal.any(signals.filter(signal => signal !== undefined));
}
