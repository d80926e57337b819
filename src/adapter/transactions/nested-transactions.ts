// What the library does around each `em.transactional()` of its ORMs, so that no commit stores half of a nested
// transaction or loses a sibling.
import { TransactionPropagation, type EntityManager, type TransactionOptions } from '@mikro-orm/core';
import { SavepointConflictError } from '../../core/basics/errors.ts';
import { isInHandlerOf } from '../handlers/lazy-forks.ts';
import { hasUnflushed } from '../handlers/pending-changes.ts';
import { SharedChanges } from '../handlers/shared-changes.ts';
import { refuseFlushOf } from '../handlers/rolled-back-changes.ts';
import { interceptOrm, type Callback, type Handle, type TransactionCall } from '../patches/intercept-orm.ts';
import { runIndependently } from './independent-transactions.ts';
import { joinIfLeaving } from './joined-contexts.ts';
import { entitiesOf, isStored } from './state/entity-graph.ts';
import { joinedContexts } from './state/open-transaction.ts';
import { followFlush, isInFlushOf } from './state/running-flushes.ts';
import { inTurn, nestedEnded, placeOf, trackNested } from './state/savepoint-turns.ts';
import {
  recordOf,
  type Boundary,
  type DriverTransaction,
  type TransactionRecord,
  type Turn,
} from './state/transaction-record.ts';
import { ownSubscriber, type OwnSubscriber } from './state/own-subscribers.ts';
import { boundaryOfCaller, sendingAs, watchStatements } from './statement-hooks.ts';

const { NESTED, NEVER, NOT_SUPPORTED, REQUIRES_NEW } = TransactionPropagation;

/** The drivers of the ORMs that were passed to `new Jobs()`. */
const observed = new WeakSet<object>();

export function observeNestedTransactions(em: EntityManager): void {
  observed.add(em.getDriver());
  interceptOrm({ transactional: aroundTransactional, newContext: joinIfLeaving, flush: followFlush });
}

/** The options of the library's own transactions. In the testing kit, that is a savepoint, which takes no turn. */
export interface OwnTransactionOptions extends TransactionOptions {
  readonly onOwnCall: (call: TransactionCall) => void;
}

function aroundTransactional(
  call: TransactionCall,
  callback: Callback,
  options: TransactionOptions,
  handle: Handle,
): Promise<unknown> {
  const { onOwnCall } = options as Partial<OwnTransactionOptions>;
  onOwnCall?.(call);
  if (onOwnCall !== undefined || !observed.has(call.em.getDriver())) {
    return handle(callback, options);
  }

  const em = call.em.getContext(false);
  const transaction = em.getTransactionContext<DriverTransaction>();
  const context = joinedContexts.get(em);
  const record = context?.isAlone === false ? context.record : transaction && recordOf(transaction);
  const propagation = options.propagation ?? NESTED;
  const outermost = () => {
    const around = boundaryOfCaller(em);
    const run = () => handle(untilNestedEnded(callback), options);
    return around?.contexts === undefined ? run() : sendingAs(em, { boundary: around }, run);
  };

  if (propagation === REQUIRES_NEW || propagation === NOT_SUPPORTED) {
    const boundary = record?.boundary;
    return boundary === undefined && (transaction !== undefined || !isInHandlerOf(em))
      ? outermost()
      : runIndependently(call, { outer: em, boundary }, untilNestedEnded(callback), options, handle);
  }
  if (context?.isAlone === false && propagation !== NEVER) {
    // Only a transaction of its own flushes this EntityManager, as `@Transactional()` would without the shared one.
    const nested = () => {
      context.checkIsolation(options.isolationLevel);
      return inSavepoint(call, context.record, callback, { ...options, propagation: NESTED }, handle, true);
    };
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
  isOfListener = false,
): Promise<unknown> {
  const process = call.processTransaction.bind(call);
  call.processTransaction = (em, fork, _, resolved) => {
    const { boundary } = record;
    const open = (parent: TransactionRecord, turn: Turn) => {
      const inside: Callback = () => {
        turn.record = Object.assign(recordOf(fork.getTransactionContext<DriverTransaction>()!), { turn });
        return untilNestedEnded(callback)(fork);
      };
      const run = () => process(em, fork, inside, { ...resolved, ctx: parent.transaction });

      return boundary === undefined ? run() : sharingEntities(em, fork, boundary, run);
    };
    const stored = entitiesOf(fork).filter(isStored);
    const prepare = async () => {
      if (boundary !== undefined) await flushEarlierChanges(em, fork);
      dropDeleted(fork, stored);
    };
    watchStatements(em);

    return inTurn(record, open, { isOfListener, prepare });
  };

  return handle(callback, options);
}

/** The savepoint would write them otherwise, and its rollback would lose them. */
async function flushEarlierChanges(parent: EntityManager, fork: EntityManager): Promise<void> {
  if (!isInFlushOf(parent) && hasUnflushed(fork) && hasUnflushed(parent)) {
    await parent.getUnitOfWork(false).commit();
  }
}

/** The fork would insert an entity again that was deleted while it waited for its turn. */
function dropDeleted(fork: EntityManager, stored: readonly object[]): void {
  const unitOfWork = fork.getUnitOfWork(false);
  for (const entity of stored.filter(each => !isStored(each))) {
    unitOfWork.getIdentityMap().delete(entity);
    unitOfWork.getPersistStack().delete(entity);
    unitOfWork.getOrphanRemoveStack().delete(entity);
  }
}

/** A savepoint shares its parent's entities, whose values and snapshots a rollback doesn't reset. */
async function sharingEntities(
  parent: EntityManager,
  fork: EntityManager,
  boundary: Boundary,
  run: () => Promise<unknown>,
): Promise<unknown> {
  const changes = new SharedChanges(parent);
  const { own, foreign } = changes;
  const flushed = new Set<object>();
  let hasFlushedForeign = false;

  // The savepoint may need a new entity of another branch, for a foreign key.
  changes.filter(fork, entity => foreign.has(entity) && !own.has(entity) && isStored(entity));
  const subscriber: OwnSubscriber = {
    [ownSubscriber]: true,
    onFlush: ({ uow }) => {
      const written = uow.getChangeSets().map(({ entity }): object => entity);
      written.filter(entity => own.has(entity)).forEach(entity => flushed.add(entity));
      hasFlushedForeign ||= written.some(entity => foreign.has(entity));
    },
  };
  fork.getEventManager().registerSubscriber(subscriber);

  try {
    return await changes.during(run);
  } catch (error) {
    refuseFlushOf(parent, [...own, ...flushed], error);
    if (hasFlushedForeign) {
      boundary.refuse(new SavepointConflictError("a change to one of the outer transaction's entities", 'undone'));
    }
    throw error;
  }
}
