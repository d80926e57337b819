import type { Group } from './batch-rules.ts';
import type { Member } from './member.ts';
import type { SharedTransaction } from './shared-transaction.ts';
import type { Turn } from './turns.ts';

/**
 * The states of a member. After a split, each is `joining` again. One that waits becomes `failed` if
 * it is aborted or postponed.
 *
 * ```
 * joining → queued → alone
 *    ↑        ↓ ↘
 *    │        ↓  leading
 *    │        ↓ ↙
 *    └───── sharing → succeeded
 * ```
 */
export type MemberState<Em> =
  /** Must join a batch. After a split, that is one of its own. */
  | { readonly kind: 'joining' }
  /** Waits for its batch to get a slot. */
  | { readonly kind: 'queued'; readonly batch: Batch<Em> }
  /** Must start the shared transaction, which runs in the async context of the first member. */
  | { readonly kind: 'leading'; readonly batch: Batch<Em>; readonly transaction: SharedTransaction<Em> }
  /** Waits for the shared transaction. */
  | { readonly kind: 'sharing'; readonly transaction: SharedTransaction<Em> }
  /** The only member of its batch, which runs like `job.transactional()`. */
  | { readonly kind: 'alone'; readonly batch: Batch<Em> }
  | { readonly kind: 'succeeded'; readonly result: unknown }
  | { readonly kind: 'failed'; readonly error: unknown };

export interface Batch<Em> extends Turn {
  readonly members: Array<TrackedMember<Em>>;
  readonly group: Group | null;
  bytes: number;
}

export interface TrackedMember<Em> extends Member<Em> {
  readonly state: MemberStateMachine<Em>;
}

/** The states in which the member's handler must act. In the others it waits. */
type ActiveState<Em> = Exclude<MemberState<Em>, { readonly kind: 'queued' | 'sharing' }>;

/** Holds a member's state. Any async context may change it, and the member's own acts on it. */
export class MemberStateMachine<Em> {
  #current: MemberState<Em> = { kind: 'joining' };
  /** A method, because a function property would make `Jobs<Em>` invariant. */
  #waiter: { resolve(state: ActiveState<Em>): void } | null = null;

  get current(): MemberState<Em> {
    return this.#current;
  }

  /** Has no effect on a member that has ended, such as one that was postponed during its transaction. */
  moveTo(state: MemberState<Em>): void {
    if (this.#current.kind === 'succeeded' || this.#current.kind === 'failed') return;

    this.#current = state;
    if (isActive(state)) this.#waiter?.resolve(state);
  }

  /** Resolves with the first active state from now on, even if another follows before the handler continues. */
  whenActive(): Promise<ActiveState<Em>> {
    const state = this.#current;
    return isActive(state) ? Promise.resolve(state) : new Promise(resolve => (this.#waiter = { resolve }));
  }
}

function isActive<Em>(state: MemberState<Em>): state is ActiveState<Em> {
  return state.kind !== 'queued' && state.kind !== 'sharing';
}
