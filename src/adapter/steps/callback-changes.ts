import { helper, ReferenceKind, type EntityManager, type EventSubscriber, type UnitOfWork } from '@mikro-orm/core';
import type { CallbackChanges, ChangeWatch } from '../../core/contracts/executor-environment.ts';
import { callingAttempt } from '../../core/job/calling-attempt.ts';
import { AsyncVariable } from '../../core/loops/async-context.ts';
import { observeSwitches } from '../../core/loops/observe-switches.ts';
import { followRemovals } from '../handlers/inherited-removals.ts';
import { columnsOf, differences, hasOwnChanges, isRemoved, PendingChanges } from '../handlers/pending-changes.ts';
import { unschedule } from '../patches/entity-state.ts';
import { skipInFlushes } from '../patches/intercept-orm.ts';
import {
  collectionsOf,
  entitiesOf,
  isNew,
  isStored,
  reachableFrom,
  snapshotOf,
  targetsOf,
  type Values,
} from '../transactions/state/entity-graph.ts';
import { CaughtRollbacks } from './caught-rollbacks.ts';
import { followWrites } from './later-writes.ts';

/** Finds the entity changes of one `job.once()` callback. @param context the other ORMs that it may use */
export function watchCallback(em: EntityManager, context: readonly EntityManager[]): ChangeWatch {
  return new CallbackWatch([em, ...context].map(each => each.getContext(false)));
}

const running = new AsyncVariable<CallbackWatch>();
const isCommitting = new AsyncVariable<true>();
/** The end of the running commit of each EntityManager. */
const commits = new WeakMap<EntityManager, Promise<void>>();

/** The calls in progress on each EntityManager, including those that are still claiming their key. */
const callsOf = new WeakMap<EntityManager, Set<CallbackWatch>>();

const subscriber: EventSubscriber = {
  beforeTransactionStart: ({ em }) => running.get()?.rollbacks?.started(em),
  afterTransactionRollback: ({ em }) => running.get()?.rollbacks?.rolledBack(em),
  // A flush skips the entities that another one is writing. In a transaction, it may hold what the commit waits for.
  beforeFlush: ({ em }) =>
    commits.has(em) && !isCommitting.get() && !em.isInTransaction() ? commits.get(em) : undefined,
};

/** Tells the callback's changes from those of the code before and beside it, which a retry runs again. */
class CallbackWatch implements ChangeWatch {
  /** Set once the callback has begun. */
  rollbacks: CaughtRollbacks | undefined;
  readonly #ems: readonly EntityManager[];
  /** The pending changes of each EntityManager, when they were last attributed. */
  #pending: PendingChanges[] = [];
  /** The entities with pending changes, by who has made them. An entity can be in both. */
  #own = new Set<object>();
  #others = new Set<object>();
  /** The entities being committed: their values at the last switch, and those that other code has replaced since. */
  readonly #committed = new Map<object, { columns: Values; readonly replaced: Values }>();
  #heldBack: CallbackChanges | undefined;

  constructor(ems: readonly EntityManager[]) {
    this.#ems = ems;
    callsOf.getOrInsert(this.#em, new Set()).add(this);
  }

  get #em(): EntityManager {
    return this.#ems[0]!;
  }

  async around<T>(work: () => T | Promise<T>): Promise<T> {
    // A running commit would mark the callback's changes to its collections as written.
    while (commits.has(this.#em)) await commits.get(this.#em);

    this.#em.getEventManager().registerSubscriber(subscriber);
    this.rollbacks = new CaughtRollbacks(this.#em);

    return this.#observe(() => running.run(this, work));
  }

  changes(): CallbackChanges | undefined {
    if (this.#own.size === 0 || this.rollbacks!.leftOver()?.isMixed === false) return undefined;

    this.#attribute(false);
    return this.#ownChanges();
  }

  async aroundCommit(commit: (select: (transaction: unknown) => void) => Promise<unknown>) {
    const em = this.#em;
    while (commits.has(em)) await commits.get(em);

    const ended = Promise.withResolvers<void>();
    commits.set(em, ended.promise);
    try {
      await this.#observe(() => isCommitting.run(true, () => commit(each => this.#select(each as EntityManager))));
      return this.#heldBack;
    } finally {
      commits.delete(em);
      ended.resolve();
    }
  }

  end(): void {
    this.rollbacks = undefined;
    callsOf.get(this.#em)?.delete(this);
  }

  #ownChanges(): CallbackChanges | undefined {
    const [entity] = this.#own;
    if (entity === undefined) return undefined;

    const changed = [...this.#own].filter(each => this.#ems.some(em => isRemoved(em, each)) || this.#isChanged(each));
    const isMixed =
      this.rollbacks!.leftOver() !== undefined ||
      !this.#own.isSubsetOf(new Set(this.#pending[0]!.entities)) ||
      changed.some(each => this.#others.has(each) || this.#needsOthers(each)) ||
      // A flush reads a collection's items when it writes them, by when another call may have added its own.
      (callsOf.get(this.#em)!.size > 1 && changed.some(hasPivotChanges)) ||
      // A flush marks the collections of related entities as written.
      [...reachableFrom(this.#own).intersection(this.#others)].some(hasPivotChanges);

    return { entity: helper(entity).__meta.className, isWritten: isMixed ? followWrites(this.#ems, changed) : null };
  }

  #isChanged(entity: object): boolean {
    return hasOwnChanges(
      this.#ems.find((_, at) => this.#pending[at]!.has(entity))!,
      entity,
    );
  }

  /** Whether a constraint may require that a change of other code is written first. */
  #needsOthers(entity: object): boolean {
    const meta = helper(entity).__meta;
    const keys = meta.relations.filter(({ kind }) => kind !== ReferenceKind.ONE_TO_MANY);
    if (keys.some(key => targetsOf(entity, key).some(target => isNew(target) && this.#others.has(target)))) return true;

    const isGone = isRemoved(this.#em, entity);
    if (!isGone && !isNew(entity)) return false;

    return [...this.#others].filter(isStored).some(other => {
      const { root, relations } = helper(other).__meta;
      return isGone
        ? relations.some(({ targetMeta }) => targetMeta?.root === meta.root)
        : root === meta.root && (meta.hasUniqueProps || meta.indexes.length > 0 || isRemoved(this.#em, other));
    });
  }

  /** Limits the transaction to the callback's changes, or to none if they are mixed by now. */
  #select(transaction: EntityManager): void {
    const changes = this.#ownChanges();
    const own = new Set(changes?.isWritten ? [] : this.#own);
    if (changes?.isWritten) this.#heldBack = changes;
    for (const entity of own) this.#committed.set(entity, { columns: columnsOf(this.#em, entity) ?? {}, replaced: {} });

    const unitOfWork = transaction.getUnitOfWork(false);
    const stacks = [unitOfWork.getPersistStack(), unitOfWork.getRemoveStack(), unitOfWork.getOrphanRemoveStack()];
    const inherited = new Set([...entitiesOf(transaction), ...stacks.flatMap(stack => [...stack]), ...this.#own]);
    unschedule(transaction, [...inherited.difference(own)]);
    followRemovals(this.#em, transaction);

    // Hooks may change or create further entities.
    const isOwn = (entity: object) => !changes?.isWritten && (own.has(entity) || this.#own.has(entity));
    const isSkipped = (entity: object) => this.#others.has(entity) || (inherited.has(entity) && !isOwn(entity));
    const filtered = new WeakSet<UnitOfWork>();

    transaction.getEventManager().registerSubscriber({
      beforeFlush: ({ uow }) => {
        this.#attribute(true);
        if (filtered.has(uow)) return;

        // Other code can run while the application's subscribers wait.
        const shared = [...this.#own.intersection(this.#others)].filter(entity => this.#isChanged(entity));
        if (uow === unitOfWork && shared.length > 0) {
          this.#heldBack ??= {
            entity: helper(shared[0]!).__meta.className,
            isWritten: followWrites(this.#ems, shared),
          };
          shared.forEach(entity => this.#committed.delete(entity));
        }
        skipInFlushes(uow, isSkipped);
        filtered.add(uow);
      },
      // The end of the transaction would mark the new ones as stored, and excuse the others from the handler's flush.
      afterFlush: ({ uow }) => {
        const isPending = (entity: object) => isNew(entity) || this.#others.has(entity) || this.#own.has(entity);
        const left = [...uow.getIdentityMap().values(), ...uow.getPersistStack()].filter(
          entity => !this.#committed.has(entity) && isSkipped(entity) && isPending(entity),
        );
        for (const entity of left) {
          uow.getIdentityMap().delete(entity);
          uow.getPersistStack().delete(entity);
        }
      },
    });
  }

  #observe<T>(work: () => T | Promise<T>): Promise<T> {
    // Unlike the request context, this also covers a branch that has created its own.
    const attempt = callingAttempt.get();
    return observeSwitches(
      work,
      () => callingAttempt.get() === attempt,
      wasInside => this.#attribute(wasInside),
    );
  }

  #attribute(isOwn: boolean): void {
    this.#keepReplacedPending(isOwn);
    const now = this.#ems.map(em => new PendingChanges(em));
    const changed = now.map((changes, index) => changes.since(this.#pending[index]));
    for (const entity of changed.flat()) (isOwn ? this.#own : this.#others).add(entity);

    const stillPending = new Set(now.flatMap(({ entities }) => entities));
    this.#own = this.#own.intersection(stillPending);
    this.#others = this.#others.intersection(stillPending);
    this.#pending = now;
  }

  /** After its statement, MikroORM takes all values of an entity for written, also one that was assigned meanwhile. */
  #keepReplacedPending(isOwn: boolean): void {
    for (const [entity, state] of this.#committed) {
      const columns = columnsOf(this.#em, entity) ?? {};
      if (isOwn) {
        Object.assign(snapshotOf(entity) ?? {}, state.replaced);
      } else {
        for (const name of differences(this.#em, entity, state.columns, columns)) {
          if (!(name in state.replaced)) state.replaced[name] = state.columns[name];
        }
      }
      state.columns = columns;
    }
  }
}

function hasPivotChanges(entity: object): boolean {
  return collectionsOf(entity).some(each => each.property.kind === ReferenceKind.MANY_TO_MANY && each.isDirty());
}
