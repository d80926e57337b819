import { helper, type EntityManager, type EventSubscriber } from '@mikro-orm/core';
import type { CallbackChanges, ChangeWatch } from '../../core/contracts/executor-environment.ts';
import { AsyncVariable } from '../../core/loops/async-context.ts';
import { CaughtRollbacks } from './caught-rollbacks.ts';
import { PendingChanges } from '../handlers/pending-changes.ts';

/** Finds the entity changes of one `job.once()` callback. @param context the other ORMs that it may use */
export function watchCallback(em: EntityManager, context: readonly EntityManager[]): ChangeWatch {
  return new CallbackWatch([em, ...context].map(each => each.getContext(false)));
}

const running = new AsyncVariable<CallbackWatch>();

/** The calls in progress on each EntityManager, and whether two have ever overlapped there. */
const callsOf = new WeakMap<EntityManager, { readonly active: Set<CallbackWatch>; haveOverlapped: boolean }>();

const subscriber: EventSubscriber & { readonly library: string } = {
  // It may be registered on the ORM; see `TransactionSubscriber.library`.
  library: 'mikro-orm-jobs',
  beforeTransactionStart: ({ em }) => running.get()?.rollbacks?.started(em),
  afterTransactionRollback: ({ em }) => running.get()?.rollbacks?.rolledBack(em),
};

/**
 * Only the time of a change shows who has made it. So beside another call, a change may also come from the code before
 * or after that call, which a retry runs again.
 */
class CallbackWatch implements ChangeWatch {
  /** Set while the callback runs. */
  rollbacks: CaughtRollbacks | undefined;
  readonly #ems: readonly EntityManager[];
  readonly #calls;
  readonly #siblings: () => CallbackWatch[];
  /** The pending changes that aren't the callback's. Undefined unless it runs, and they are known. */
  #others: PendingChanges[] | undefined;

  constructor(ems: readonly EntityManager[]) {
    const enclosing = running.get();
    this.#ems = ems;
    this.#calls = callsOf.getOrInsertComputed(ems[0]!, () => ({ active: new Set(), haveOverlapped: false }));
    this.#siblings = () => [...this.#calls.active].filter(call => call !== this && call !== enclosing);
    this.#calls.active.add(this);

    let pending: PendingChanges[] | undefined;
    for (const sibling of this.#siblings()) {
      this.#calls.haveOverlapped = true;
      sibling.#others &&= pending ??= this.#pending();
    }
  }

  async around<T>(work: () => T | Promise<T>): Promise<{ value: T; changes: CallbackChanges | undefined }> {
    const [em] = this.#ems;
    em!.getEventManager().registerSubscriber(subscriber);
    this.rollbacks = new CaughtRollbacks(em!);
    this.#others = this.#pending();

    try {
      const value = await running.run(this, work);
      return { value, changes: this.#changes() };
    } finally {
      this.rollbacks = this.#others = undefined;
    }
  }

  end(): void {
    for (const sibling of this.#siblings()) sibling.#others = undefined;
    this.#calls.active.delete(this);
  }

  #changes(): CallbackChanges | undefined {
    const others = this.#others;
    const leftOver = this.rollbacks!.leftOver();
    if (others === undefined || leftOver?.isMixed === false) return undefined;

    const now = this.#pending();
    const [own, ...ofOtherOrms] = now.map((changes, index) => changes.since(others[index]));
    const [entity] = [...own!, ...ofOtherOrms.flat()];
    if (entity === undefined) return undefined;

    const stillPending = new Set(now[0]!.entities);
    const isMixed =
      leftOver !== undefined ||
      this.#calls.haveOverlapped ||
      ofOtherOrms.flat().length > 0 ||
      others[0]!.entities.some(earlier => stillPending.has(earlier));

    return { entity: helper(entity).__meta.className, isMixed };
  }

  #pending(): PendingChanges[] {
    return this.#ems.map(em => new PendingChanges(em));
  }
}
