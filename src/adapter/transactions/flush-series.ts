import { ValidationError, type EntityManager } from '@mikro-orm/core';
import { TransactionEndedError, TransactionRequiredError } from '../../core/basics/errors.ts';
import { observeFlushes } from '../patches/observe-flushes.ts';
import { isNew } from './state/entity-graph.ts';

/** A call of `stageAndFlush()`. */
export interface FlushCall {
  /** Inserts the call's jobs in the open transaction of `em`. */
  stage(em: EntityManager): Promise<void>;
  /** The call came from a hook of the running flush, so it can't wait for a flush. */
  stageInHook(): void;
  /** Throws if the EntityManager's own transaction doesn't accept jobs. */
  checkTransaction(): void;
  resolve(): void;
  reject(error: unknown): void;
}

const observed = new WeakSet<EntityManager>();
const running = new WeakMap<EntityManager, FlushSeries>();
/** MikroORM forgets changes of a failed flush, so a repeated call would store its jobs without those rows. */
const afterFailedFlush = new WeakSet<EntityManager>();

export function runningSeriesOf(em: EntityManager): FlushSeries | undefined {
  return running.get(em);
}

/** @throws TransactionEndedError after a failed flush, until `em.clear()` */
export function seriesFor(em: EntityManager): FlushSeries {
  if (afterFailedFlush.has(em)) {
    throw notStagedError('An earlier flush of this EntityManager failed');
  }
  if (!observed.has(em)) {
    observe(em);
  }

  return running.get(em) ?? running.set(em, new FlushSeries(em)).get(em)!;
}

function observe(em: EntityManager): void {
  const isSupported = observeFlushes(em, {
    around: flush => running.get(em)?.around(flush) ?? flush(),
    computed: () => running.get(em)?.computed(),
    idle: () => {
      running.get(em)?.end();
      running.delete(em);
    },
    cleared: () => {
      running.get(em)?.cleared();
      afterFailedFlush.delete(em);
    },
  });
  if (!isSupported) {
    throw new TransactionRequiredError('stage()', "`stageAndFlush()` doesn't support this version of MikroORM.");
  }

  observed.add(em);
}

/**
 * The flushes that an EntityManager runs back to back, because MikroORM queues those requested during another one.
 * A call's jobs go with the first flush that computes its changes after the call, whoever requested that flush.
 */
export class FlushSeries {
  /** Resolves after the last flush, when MikroORM has emptied its lists of persisted and removed entities. */
  readonly ended: Promise<void>;
  /** Once the series has ended, the entities that were persisted too late for its last flush. */
  unwritten: object[] = [];
  readonly #em: EntityManager;
  /** The calls whose changes no flush has taken yet. */
  readonly #waiting = new Set<FlushCall>();
  /** The calls whose changes the running flush writes. */
  readonly #taken = new Set<FlushCall>();
  /** Where the running flush is to stage its calls: in its own transaction, the application's, or no longer at all. */
  #target: 'implicit' | 'explicit' | 'staged' = 'implicit';
  /** The call that is inside `em.flush()` right now. */
  #requesting: FlushCall | undefined;
  /** The call that started the first flush, unless the application did. */
  #first: FlushCall | undefined;
  #isFirstTick = false;
  /** False during a flush that began before the first call, and so outside `around`. */
  #seesErrors = false;
  #failure: { readonly error: unknown } | undefined;
  #resolveEnded!: () => void;

  constructor(em: EntityManager) {
    this.#em = em;
    this.ended = new Promise(resolve => (this.#resolveEnded = resolve));
  }

  add(call: FlushCall): void {
    this.#waiting.add(call);
    // A later call may come from a hook, which only its own `em.flush()` reveals.
    if (this.#isFirstTick) {
      return;
    }

    queueMicrotask(() => (this.#isFirstTick = false));
    this.#requesting = call;
    const flushed = this.#em.flush();
    this.#requesting = undefined;
    this.#isFirstTick = this.#first === call;

    const withdraw = () => this.#waiting.delete(call) || this.#taken.delete(call);
    flushed.then(
      () => withdraw() && call.reject(notStagedError('`em.flush()` returned without flushing')),
      (error: unknown) => withdraw() && (isFlushInHook(error) ? call.stageInHook() : call.reject(error)),
    );
  }

  async around(flush: () => Promise<void>): Promise<void> {
    const starter = this.#requesting;
    this.#first ??= starter;
    this.#seesErrors = true;

    try {
      if (this.#failure !== undefined) throw this.#failure.error;
      starter?.checkTransaction();
      // These were taken by a flush that began outside this method.
      if (this.#taken.size > 0) await this.#finishTaken();
      await flush();
      await this.#finishTaken();
    } catch (error) {
      this.#fail(error);
      // The calls report the error. If the first flush threw it, the queued ones would hang instead of rejecting.
      if (starter === undefined) throw error;
    }
  }

  computed(): void {
    this.#waiting.forEach(call => this.#taken.add(call));
    this.#waiting.clear();
    this.#target = this.#em.isInTransaction() ? 'explicit' : 'implicit';
  }

  /** Call this before a transaction of the EntityManager commits. */
  async committing(): Promise<void> {
    if (this.#target !== 'implicit') {
      return;
    }

    this.#target = 'staged';
    // `stage()` refuses the global EntityManager, but a flush's transaction ends with that flush.
    const em = this.#em.global ? this.#em.fork({ keepTransactionContext: true }) : this.#em;
    await stageAll(this.#taken, em);
  }

  rollingBack(): void {
    if (!this.#seesErrors) this.#failBehindOtherFlush();
  }

  cleared(): void {
    takeAll(this.#waiting).forEach(call => call.reject(notStagedError('`em.clear()` was called before the flush')));
  }

  end(): void {
    this.unwritten = [...this.#em.getUnitOfWork(false).getPersistStack()].filter(isNew);
    this.#failBehindOtherFlush();
    this.#resolveEnded();
  }

  /** Settles the calls of a flush that has succeeded, and first stages them if it had no transaction of its own. */
  async #finishTaken(): Promise<void> {
    const em = this.#em;
    const calls = takeAll(this.#taken);

    if (calls.length === 0 || this.#target === 'staged') {
      calls.forEach(call => call.resolve());
    } else if (this.#target === 'explicit' || em.isInTransaction()) {
      await Promise.all(calls.map(call => settle([call], call.stage(em))));
    } else if (em.getUnitOfWork(false).getChangeSets().length > 0) {
      // MikroORM 7 reports success for a transaction that was rolled back without its knowledge.
      calls.forEach(call => call.reject(notStagedError('The flush did not commit')));
    } else {
      const empty = em.fork({ disableContextResolution: true, disableTransactions: false });
      const committed = empty.transactional(transaction => stageAll(calls, transaction));
      await settle(calls, committed);
    }
  }

  #failBehindOtherFlush(): void {
    if (this.#waiting.size + this.#taken.size > 0) {
      this.#fail(notStagedError('A concurrent flush of this EntityManager failed'));
    }
  }

  /** Rejects the waiting calls too, because the failed flush may have held some of their changes. */
  #fail(error: unknown): void {
    const calls = [...takeAll(this.#taken), ...takeAll(this.#waiting)];
    if (calls.length > 0) {
      this.#failure ??= { error };
      afterFailedFlush.add(this.#em);
      calls.forEach(call => call.reject(error));
    }
  }
}

function isFlushInHook(error: unknown): boolean {
  return error instanceof ValidationError && error.message === ValidationError.cannotCommit().message;
}

async function stageAll(calls: Iterable<FlushCall>, em: EntityManager): Promise<void> {
  for (const call of calls) {
    await call.stage(em);
  }
}

function settle(calls: readonly FlushCall[], staged: Promise<void>): Promise<void> {
  return staged.then(
    () => calls.forEach(call => call.resolve()),
    (error: unknown) => calls.forEach(call => call.reject(error)),
  );
}

function takeAll(calls: Set<FlushCall>): FlushCall[] {
  const all = [...calls];
  calls.clear();

  return all;
}

function notStagedError(reason: string): TransactionEndedError {
  return new TransactionEndedError(
    `${reason}, so \`stageAndFlush()\` or \`addAndFlush()\` stored no job or message. Repeat the changes and the call on a new fork, or after \`em.clear()\`.`,
  );
}
