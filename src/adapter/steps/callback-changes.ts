import { helper, type EntityManager, type EventSubscriber } from '@mikro-orm/core';
import type { CallbackChanges, ChangeWatch } from '../../core/contracts/executor-environment.ts';
import { callingAttempt } from '../../core/job/calling-attempt.ts';
import { AsyncVariable } from '../../core/loops/async-context.ts';
import { observeSwitches } from '../../core/loops/observe-switches.ts';
import { CaughtRollbacks } from './caught-rollbacks.ts';
import { PendingChanges } from '../handlers/pending-changes.ts';

/** Finds the entity changes of one `job.once()` callback. @param context the other ORMs that it may use */
export function watchCallback(em: EntityManager, context: readonly EntityManager[]): ChangeWatch {
  return new CallbackWatch([em, ...context].map(each => each.getContext(false)));
}

const running = new AsyncVariable<CallbackWatch>();

/** The calls in progress on each EntityManager. */
const callsOf = new WeakMap<EntityManager, Set<CallbackWatch>>();

const subscriber: EventSubscriber = {
  beforeTransactionStart: ({ em }) => running.get()?.rollbacks?.started(em),
  afterTransactionRollback: ({ em }) => running.get()?.rollbacks?.rolledBack(em),
};

/** Tells the callback's changes from those of the code before and beside it, which a retry runs again. */
class CallbackWatch implements ChangeWatch {
  /** Set once the callback has begun. */
  rollbacks: CaughtRollbacks | undefined;
  readonly #ems: readonly EntityManager[];
  readonly #calls: Set<CallbackWatch>;
  readonly #enclosing = running.get();
  /** The pending changes of each EntityManager, when they were last attributed. */
  #pending: PendingChanges[] = [];
  /** The entities with pending changes, by who has made them. An entity can be in both. */
  #own = new Set<object>();
  #others = new Set<object>();
  #isDisturbed = false;

  constructor(ems: readonly EntityManager[]) {
    this.#ems = ems;
    this.#calls = callsOf.getOrInsertComputed(ems[0]!, () => new Set()).add(this);
  }

  around<T>(work: () => T | Promise<T>): Promise<T> {
    const [em] = this.#ems;
    em!.getEventManager().registerSubscriber(subscriber);
    this.rollbacks = new CaughtRollbacks(em!);

    return this.#observe(() => running.run(this, work));
  }

  changes(): CallbackChanges | undefined {
    const leftOver = this.rollbacks!.leftOver();
    if (this.#own.size === 0 || leftOver?.isMixed === false) return undefined;

    this.#attribute(false);
    const [entity] = this.#own;
    if (entity === undefined) return undefined;

    const ofThisOrm = new Set(this.#pending[0]!.entities);
    const isMixed =
      leftOver !== undefined ||
      // Its callback could change an entity during the commit.
      [...this.#calls].some(call => call !== this && call !== this.#enclosing) ||
      !this.#own.isSubsetOf(ofThisOrm) ||
      !this.#others.isDisjointFrom(ofThisOrm);

    return { entity: helper(entity).__meta.className, isMixed };
  }

  aroundCommit(commit: (isDisturbed: () => boolean) => Promise<unknown>): Promise<unknown> {
    this.#isDisturbed = false;
    return this.#observe(() => commit(() => this.#isDisturbed));
  }

  end(): void {
    this.rollbacks = undefined;
    this.#calls.delete(this);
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
    const now = this.#ems.map(em => new PendingChanges(em));
    const changed = now.map((changes, index) => changes.since(this.#pending[index]));
    for (const entity of changed.flat()) (isOwn ? this.#own : this.#others).add(entity);

    const stillPending = new Set(now.flatMap(({ entities }) => entities));
    this.#own = this.#own.intersection(stillPending);
    this.#others = this.#others.intersection(stillPending);
    this.#isDisturbed ||= !isOwn && changed[0]!.length > 0;
    this.#pending = now;
  }
}
