// What the library does around each `em.transactional()` of its ORMs, so that no commit stores half of a nested
// transaction or loses a sibling.
import { TransactionPropagation, type EntityManager, type TransactionOptions } from '@mikro-orm/core';
import { hasOwnChanges, hasUnflushed } from '../handlers/pending-changes.ts';
import { refuseFlushOf } from '../handlers/rolled-back-changes.ts';
import { interceptOrm, type Callback, type Handle, type TransactionCall } from '../patches/intercept-orm.ts';
import { runIndependently } from './independent-transactions.ts';
import { joinIfLeaving } from './joined-contexts.ts';
import { entitiesOf, reachableFrom } from './state/entity-graph.ts';
import { joinedContexts } from './state/open-transaction.ts';
import { followFlush, isInFlushOf } from './state/running-flushes.ts';
import { inTurn, nestedEnded, placeOf, trackNested } from './state/savepoint-turns.ts';
import { recordOf, type DriverTransaction, type TransactionRecord } from './state/transaction-record.ts';
import { watchStatements } from './statement-hooks.ts';
import { ownSubscriber, type OwnSubscriber } from './state/own-subscribers.ts';

const { NESTED, NEVER, NOT_SUPPORTED, REQUIRES_NEW } = TransactionPropagation;

/** The drivers of the ORMs that were passed to `new Jobs()`. */
const observed = new WeakSet<object>();
/** The options with which the library opens its own transactions. */
const ownOptions = new WeakSet<TransactionOptions>();

export function observeNestedTransactions(em: EntityManager): void {
  observed.add(em.getDriver());
  interceptOrm({ transactional: aroundTransactional, newContext: joinIfLeaving, flush: followFlush });
}

/** In the testing kit, the library's transaction is a savepoint. It takes no turn, because a handler can be abandoned. */
export function asOwnTransaction<Options extends object>(options: Options): Options {
  ownOptions.add(options);
  return options;
}

function aroundTransactional(
  call: TransactionCall,
  callback: Callback,
  options: TransactionOptions,
  handle: Handle,
): Promise<unknown> {
  if (ownOptions.has(options) || !observed.has(call.em.getDriver())) {
    return handle(callback, options);
  }

  const em = call.em.getContext(false);
  const transaction = em.getTransactionContext<DriverTransaction>();
  const context = joinedContexts.get(em);
  const record = context?.isAlone === false ? context.record : transaction && recordOf(transaction);
  const propagation = options.propagation ?? NESTED;
  const outermost = () => handle(untilNestedEnded(callback), options);

  if (propagation === REQUIRES_NEW || propagation === NOT_SUPPORTED) {
    const boundary = record?.boundary;
    return boundary === undefined
      ? outermost()
      : runIndependently(call, { outer: em, boundary }, untilNestedEnded(callback), options, handle);
  }
  if (context?.isAlone === false && propagation !== NEVER) {
    // Only a transaction of its own flushes this EntityManager, as `@Transactional()` would without the shared one.
    const nested = () => inSavepoint(call, context.record, callback, { ...options, propagation: NESTED }, handle);
    return context.run(nested, outermost);
  }
  if (!record?.isOpen || (options.ctx ?? transaction) !== transaction) {
    return outermost();
  }

  const isSavepoint = propagation === NESTED;
  const nested = isSavepoint ? inSavepoint(call, record, callback, options, handle) : handle(callback, options);
  return trackNested(placeOf(record), nested, isSavepoint);
}

/** The other branches of a failed `Promise.all()` go on, and so does an event listener. */
function untilNestedEnded(callback: Callback): Callback {
  return async em => {
    const result = await callback(em);
    const transaction = em.getTransactionContext<DriverTransaction>();
    if (transaction !== undefined) await nestedEnded(recordOf(transaction));

    return result;
  };
}

/** The fork is created at once, and so doesn't share the entities that earlier siblings load. */
function inSavepoint(
  call: TransactionCall,
  record: TransactionRecord,
  callback: Callback,
  options: TransactionOptions,
  handle: Handle,
): Promise<unknown> {
  const process = call.processTransaction.bind(call);
  call.processTransaction = (em, fork, _, resolved) => {
    const entities = record.boundary && new SharedEntities(em, fork);
    watchStatements(em);

    return inTurn(
      record,
      async (parent, turn) => {
        const inside: Callback = () => {
          turn.record = Object.assign(recordOf(fork.getTransactionContext<DriverTransaction>()!), { turn });
          return untilNestedEnded(callback)(fork);
        };
        try {
          return await process(em, fork, inside, { ...resolved, ctx: parent.transaction });
        } catch (error) {
          entities?.rolledBack(error);
          throw error;
        }
      },
      () => entities?.flushEarlierChanges(),
    );
  };

  return handle(callback, options);
}

/** A savepoint shares its parent's entities, whose values and snapshots a rollback doesn't reset. */
class SharedEntities {
  readonly #parent: EntityManager;
  readonly #fork: EntityManager;
  readonly #flushed = new Set<object>();
  #shared: readonly object[] = [];

  constructor(parent: EntityManager, fork: EntityManager) {
    this.#parent = parent;
    this.#fork = fork;
  }

  /** The savepoint would write them otherwise, and its rollback would lose them. */
  async flushEarlierChanges(): Promise<void> {
    const parent = this.#parent;
    if (isInFlushOf(parent)) return;

    if (hasUnflushed(parent)) {
      await parent.getUnitOfWork(false).commit();
      this.#fork.getUnitOfWork(false).getOrphanRemoveStack().clear();
    }
    this.#shared = [...entitiesOf(this.#fork), ...this.#fork.getUnitOfWork(false).getPersistStack()];
    const subscriber: OwnSubscriber = {
      [ownSubscriber]: true,
      onFlush: ({ uow }) => uow.getChangeSets().forEach(({ entity }) => this.#flushed.add(entity as object)),
    };
    this.#fork.getEventManager().registerSubscriber(subscriber);
  }

  rolledBack(cause: unknown): void {
    const parent = this.#parent;
    const isAffected = (entity: object) => this.#flushed.has(entity) || hasOwnChanges(parent, entity);
    const affected = [...reachableFrom(this.#shared)].filter(isAffected);

    refuseFlushOf(parent, affected, cause);
  }
}
