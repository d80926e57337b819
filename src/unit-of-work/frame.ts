import { TransactionContext, type EntityManager } from '@mikro-orm/core';
import { EntityManagerMismatchError } from '../core/basics/errors.ts';
import type { Message, OutboxOptions } from '../core/messages/message.ts';
import type { UnitOfWorkDependencies } from './dependencies.ts';
import { ConcurrentUnitError, UnitEndedError } from './errors.ts';
import type { RunningUnit } from './running-unit.ts';
import type { Unit } from './unit.ts';

type Stage<Em> = UnitOfWorkDependencies<Em>['stage'];

/**
 * One `jobs.unitOfWork.execute()` call, outermost or nested. Owns the `unit` argument, which is usable until the
 * callback ends.
 */
export class Frame<Em extends EntityManager> {
  readonly signal: AbortSignal;
  readonly unit: Unit<Em>;
  readonly #running: RunningUnit<Em>;
  readonly #stage: Stage<Em>;
  #isOpen = true;
  #nested: Frame<Em> | null = null;

  constructor(running: RunningUnit<Em>, signal: AbortSignal, stage: Stage<Em>) {
    this.#running = running;
    this.#stage = stage;
    this.signal = signal;
    this.unit = this.#createUnit();
  }

  get hasUnitEnded(): boolean {
    return this.#running.hasEnded;
  }

  /** Runs a nested `execute()`, one at a time. If it fails, the whole transaction is rolled back. */
  join<T>(signal: AbortSignal, work: (frame: Frame<Em>) => Promise<T>): Promise<T> {
    return this.#attempt('unitOfWork.execute()', async () => {
      if (this.#nested !== null) {
        throw new ConcurrentUnitError();
      }
      refuseSavepoint(this.#running.em, 'A nested `unitOfWork.execute()`');
      signal.throwIfAborted();
      const nested = (this.#nested = new Frame(this.#running, signal, this.#stage));

      try {
        const result = await work(nested);
        signal.throwIfAborted();

        return result;
      } finally {
        nested.close();
        this.#nested = null;
      }
    });
  }

  close(): void {
    this.#isOpen = false;
  }

  #createUnit(): Unit<Em> {
    const currentEm = () => this.#currentEm();

    return Object.freeze({
      get em() {
        return currentEm();
      },
      signal: this.signal,
      stage: ((...given: unknown[]) => {
        return this.#attempt('unit.stage()', () => this.#stage(this.#running.em, ...given));
      }) as Unit<Em>['stage'],
      outbox: Object.freeze({
        add: (message: Message, options?: OutboxOptions) => this.#addMessage(message, options),
      }),
    });
  }

  #currentEm(): Em {
    this.#refuseEnded('unit.em');
    return this.#running.em;
  }

  #addMessage(message: Message, options?: OutboxOptions): void {
    try {
      this.#refuseEnded('unit.outbox.add()');
      refuseSavepoint(this.#running.em, '`outbox.add()`');
      this.#running.addMessage(message, options);
    } catch (error) {
      this.#running.fail(error);
      throw error;
    }
  }

  #attempt<T>(what: string, call: () => Promise<T>): Promise<T> {
    return this.#running.attempt(async () => {
      this.#refuseEnded(what);
      return call();
    });
  }

  #refuseEnded(what: string): void {
    if (!this.#isOpen || !this.#running.isOpen) {
      throw new UnitEndedError(what);
    }
  }
}

/** Throws inside a savepoint, because state buffered in memory until the commit can't be rolled back with it. */
function refuseSavepoint(em: EntityManager, what: string): void {
  const ambient = TransactionContext.getEntityManager(em.name) as EntityManager | undefined;

  // Compare the drivers too, because two ORMs may share a context name.
  if (ambient !== undefined && ambient !== em && ambient.getDriver() === em.getDriver()) {
    throw new EntityManagerMismatchError(
      `${what} was called inside \`em.transactional()\`, but can't be rolled back with that savepoint. Call ` +
        'it outside the savepoint.',
    );
  }
}
