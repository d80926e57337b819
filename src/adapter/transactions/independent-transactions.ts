// With `REQUIRES_NEW` or `NOT_SUPPORTED`, MikroORM 6.6 to 7.3 take the outer EntityManager's transaction away until the
// callback ends, and flush its pending changes with the callback's. A retry of the job or message would repeat both.
import {
  helper,
  ReferenceKind,
  TransactionContext,
  type EntityManager,
  type EventSubscriber,
  type FlushEventArgs,
  type TransactionOptions,
  type UnitOfWork,
} from '@mikro-orm/core';
import { PermanentError } from '../../core/basics/handler-errors.ts';
import { columnsOf, differences, hasOwnChanges, manyToManyItemsOf } from '../handlers/pending-changes.ts';
import { refuseFlushOf } from '../handlers/rolled-back-changes.ts';
import {
  skipInFlushes,
  type Callback,
  type Handle,
  type SendStatement,
  type TransactionCall,
} from '../patches/intercept-orm.ts';
import { entitiesOf, isNew, reachableFrom, rowKeyOf, targetsOf, type Values } from './state/entity-graph.ts';
import type { Boundary } from './state/transaction-record.ts';
import { withStatementHook } from './statement-hooks.ts';
import { ownSubscriber } from './state/own-subscribers.ts';

/** Runs such a call inside a transaction of a job, step or unit of work, so that it writes only its own changes. */
export async function runIndependently(
  call: TransactionCall,
  { outer, boundary }: { readonly outer: EntityManager; readonly boundary: Boundary },
  callback: Callback,
  options: TransactionOptions,
  handle: Handle,
): Promise<unknown> {
  const changes = new SharedChanges(outer, boundary);
  const merge = call.mergeEntitiesToParent.bind(call);
  call.suspendTransaction = () => undefined;
  call.mergeEntitiesToParent = (fork, parent) => (dropCopies(fork, parent), merge(fork, parent));

  // MikroORM 6 creates no context for `NOT_SUPPORTED`, because it relies on the outer one having no transaction.
  const inContext: Callback = fork => TransactionContext.create(fork, () => changes.follow(fork, callback));
  try {
    return await withStatementHook(outer, changes.send.bind(changes), () => handle(inContext, options));
  } catch (error) {
    refuseFlushOf(outer, changes.unwritten(), error);
    throw error;
  }
}

/**
 * Tells the callback's changes to the outer EntityManager's entities from the outer code's. Both use the same instances,
 * and the outer code may go on meanwhile, so what changes before the callback, or while it awaits a statement, isn't its own.
 */
class SharedChanges implements EventSubscriber {
  readonly [ownSubscriber] = true;
  readonly #outer: EntityManager;
  readonly #boundary: Boundary;
  readonly #seen = new Map<object, { readonly columns: Values; readonly items: readonly object[] }>();
  readonly #own = new Set<object>();
  readonly #foreign = new Set<object>();
  readonly #filtered = new WeakSet<UnitOfWork>();
  #statements = 0;
  #isFollowing = false;

  constructor(outer: EntityManager, boundary: Boundary) {
    this.#outer = outer;
    this.#boundary = boundary;
  }

  follow(fork: EntityManager, callback: Callback): unknown {
    const unitOfWork = fork.getUnitOfWork(false);
    unitOfWork.getPersistStack().clear();
    unitOfWork.getOrphanRemoveStack().clear();
    fork.getEventManager().registerSubscriber(this);
    this.#isFollowing = true;
    this.#attributeTo(this.#foreign);

    return callback(fork);
  }

  async send(transaction: object | undefined, send: SendStatement): Promise<unknown> {
    if (!this.#isFollowing) return send(transaction);

    this.#attribute();
    this.#statements++;
    try {
      return await send(transaction);
    } finally {
      this.#attribute();
      this.#statements--;
    }
  }

  unwritten(): object[] {
    if (this.#isFollowing) this.#attribute();
    return [...this.#own];
  }

  beforeFlush({ uow }: FlushEventArgs): void {
    this.#attribute();
    // The callback has asked for these by name. The flush adds all that it reaches to the same stack.
    uow.getPersistStack().forEach(entity => this.#foreign.delete(entity));
    if (!this.#filtered.has(uow)) skipInFlushes(uow, entity => this.#isSkipped(entity));
    this.#filtered.add(uow);
  }

  onFlush({ uow }: FlushEventArgs): void {
    for (const { entity, meta } of uow.getChangeSets()) {
      const keys = meta.relations.filter(({ owner, kind }) => owner || kind === ReferenceKind.MANY_TO_ONE);
      const targets = keys.flatMap(relation => targetsOf(entity as object, relation));
      const unwritten = targets.find(target => isNew(target) && this.#foreign.has(target));
      if (unwritten !== undefined) {
        this.#refuse(
          `refers to a new ${nameOf(unwritten)} of the outer transaction`,
          'Store its id without a foreign key',
        );
      }
    }
  }

  #isSkipped(entity: object): boolean {
    if (this.#foreign.has(entity) && this.#own.has(entity)) {
      this.#refuse(
        `has changed an entity ${nameOf(entity)} that also has changes of the outer transaction`,
        'Pass `clear: true`, and load the entity again in the callback',
      );
    }

    return this.#foreign.has(entity);
  }

  #attribute(): void {
    this.#attributeTo(this.#statements > 0 ? this.#foreign : this.#own);
  }

  #attributeTo(changed: Set<object>): void {
    const em = this.#outer;
    for (const entity of reachableFrom([...entitiesOf(em), ...em.getUnitOfWork(false).getPersistStack()])) {
      if (!hasOwnChanges(em, entity)) {
        [this.#seen, this.#own, this.#foreign].forEach(each => each.delete(entity));
        continue;
      }

      const [before, columns, items] = [this.#seen.get(entity), columnsOf(em, entity) ?? {}, manyToManyItemsOf(entity)];
      const isSame =
        before?.items.length === items.length &&
        before.items.every((item, at) => item === items[at]) &&
        differences(em, entity, before.columns, columns).length === 0;
      if (!isSame) changed.add(entity);
      this.#seen.set(entity, { columns, items });
    }
  }

  #refuse(problem: string, advice: string): never {
    const error = new PermanentError(
      `A callback with \`REQUIRES_NEW\` or \`NOT_SUPPORTED\` ${problem}, which must not commit with it. ${advice}.`,
    );
    this.#boundary.fail(error);
    throw error;
  }
}

/** The merge would overwrite the parent's pending changes with the values of another instance of the same row. */
function dropCopies(fork: EntityManager, parent: EntityManager): void {
  const changed = entitiesOf(parent).filter(entity => hasOwnChanges(parent, entity));
  const rows = new Set(changed.map(rowKeyOf));

  for (const entity of entitiesOf(fork)) {
    if (rows.has(rowKeyOf(entity))) fork.getUnitOfWork(false).getIdentityMap().delete(entity);
  }
}

function nameOf(entity: object): string {
  return helper(entity).__meta.className;
}
