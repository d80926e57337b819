// MikroORM 6.6 to 7.3 have no hook around a transaction's callback, a new context, a flush or a statement. These patches
// add them. The first three are process-wide, so each hook passes the calls of other ORMs through.
import {
  TransactionContext,
  TransactionManager,
  UnitOfWork,
  type EntityManager,
  type TransactionOptions,
} from '@mikro-orm/core';
import { Attached } from '../../core/basics/short-lived.ts';
import { collectionsOf } from '../transactions/state/entity-graph.ts';
import { ormConnectionOf, type OrmConnection } from '../drivers/mikro-orm.ts';

export type Callback = (em: EntityManager) => unknown;

/** The object that MikroORM creates for one `em.transactional()` call. Only `handle` is public. */
export interface TransactionCall {
  readonly em: EntityManager;
  handle(callback: Callback, options?: TransactionOptions): Promise<unknown>;
  /** Begins a transaction or savepoint on `fork`, calls back, flushes, merges the entities into `em` and commits. */
  processTransaction(
    em: EntityManager,
    fork: EntityManager,
    callback: Callback,
    options: TransactionOptions,
  ): Promise<unknown>;
  suspendTransaction(em: EntityManager): unknown;
  mergeEntitiesToParent(fork: EntityManager, parent: EntityManager): void;
}

export type Handle = (callback: Callback, options: TransactionOptions) => Promise<unknown>;

/** Sends a statement in a transaction of the driver, or outside one. */
export type SendStatement = (transaction: object | undefined) => Promise<unknown>;

export type StatementHook = (query: unknown, transaction: object | undefined, send: SendStatement) => Promise<unknown>;

interface ProcessHooks {
  transactional(
    call: TransactionCall,
    callback: Callback,
    options: TransactionOptions,
    handle: Handle,
  ): Promise<unknown>;
  /** Returns the function to run in the new context. */
  newContext<T>(fork: EntityManager, next: () => T): () => T;
  flush(unitOfWork: UnitOfWork, flush: () => Promise<void>): Promise<void>;
}

/** Returns a promise that settles as `running` does. */
type TransactionObserver = (running: Promise<unknown>) => Promise<unknown>;

let isPatched = false;
const observers = new Attached<EntityManager, TransactionObserver>();
const intercepted = new WeakSet<OrmConnection>();

/** Acts once per process. */
export function interceptOrm(hooks: ProcessHooks): void {
  if (isPatched) {
    return;
  }

  isPatched = true;
  const manager = TransactionManager.prototype as unknown as TransactionCall;
  const [handle, commit] = [Reflect.get(manager, 'handle'), Reflect.get(UnitOfWork.prototype, 'commit')];
  const create = TransactionContext.create.bind(TransactionContext);

  manager.handle = function (this: TransactionCall, callback, options = {}) {
    const observer = observers.get(this.em.getContext(false));
    const running = hooks.transactional(this, callback, options, handle.bind(this));
    return observer?.(running) ?? running;
  };
  UnitOfWork.prototype.commit = function (this: UnitOfWork) {
    return hooks.flush(this, commit.bind(this));
  };
  TransactionContext.create = (fork, next) => create(fork, hooks.newContext(fork, next));
}

/** Reports the `transactional()` calls of one EntityManager, including those that the global one passes to it. */
export function observeTransactions(em: EntityManager, observer: TransactionObserver): void {
  observers.set(em, observer);
}

/** Acts once per ORM. Statements that go straight to Kysely or knex don't pass the hook. */
export function interceptStatements(em: EntityManager, createHook: () => StatementHook): void {
  const connection = ormConnectionOf(em);
  if (intercepted.has(connection)) {
    return;
  }

  intercepted.add(connection);
  const hook = createHook();
  const execute = connection.execute.bind(connection) as (...args: unknown[]) => Promise<unknown>;
  connection.execute = (query, params, method, transaction, ...rest) =>
    hook(query, transaction ?? undefined, within => execute(query, params, method, within, ...rest));
}

/**
 * Lets `isSkipped` keep entities out of the flushes of a unit of work.
 *
 * Upstream: a flush writes every changed entity that it reaches through a relation, whichever EntityManager holds it.
 * Afterwards it marks their many-to-many collections as written, even those that it has skipped or that changed meanwhile.
 */
export function skipInFlushes(unitOfWork: UnitOfWork, isSkipped: (entity: object) => boolean): void {
  type Visit = (entity: object, ...rest: unknown[]) => void;
  const visitor = unitOfWork as unknown as Record<'findNewEntities' | 'takeCollectionSnapshots', Visit>;
  const [visit, takeSnapshots] = [visitor.findNewEntities.bind(visitor), visitor.takeCollectionSnapshots.bind(visitor)];

  visitor.takeCollectionSnapshots = (entity, ...rest) => {
    const written = unitOfWork.getCollectionUpdates();
    const pending = collectionsOf(entity).filter(
      each => each.property.owner && each.isDirty() && !written.includes(each),
    );
    // The visit of a parent can lead back to this entity.
    const spared = pending.filter(each => !Object.hasOwn(each, 'takeSnapshot'));
    spared.forEach(each => Object.assign(each, { takeSnapshot: () => {} }));
    try {
      takeSnapshots(entity, ...rest);
    } finally {
      spared.forEach(each => Reflect.deleteProperty(each, 'takeSnapshot'));
    }
  };
  visitor.findNewEntities = (entity, ...rest) => (isSkipped(entity) ? undefined : visit(entity, ...rest));
}

/** Wraps the flushes of one EntityManager, including those that the global one and queries start. */
export function interceptFlushes(em: EntityManager, hook: (flush: () => Promise<void>) => Promise<void>): void {
  const unitOfWork = em.getUnitOfWork(false);
  const flush = unitOfWork.commit.bind(unitOfWork);

  unitOfWork.commit = () => hook(flush);
}
