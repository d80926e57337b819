import { runDetached } from '../../core/loops/async-context.ts';
import { nextTurn } from '../../core/loops/waiting.ts';

interface Turn {
  /** A merge that has started may have read its jobs, so it doesn't cover a later commit. */
  isStarted: boolean;
  readonly ended: Promise<void>;
}

/** The commits that arrive during a merge of their `dedupe` key share the next one, instead of each waiting for its lock. */
export class SharedMerges {
  readonly isAllowed: () => Promise<boolean> | boolean;
  /** The last merge of each key. */
  readonly #turns = new Map<string, Turn>();

  constructor(isAllowed: SharedMerges['isAllowed']) {
    this.isAllowed = isAllowed;
  }

  /** Resolves after a merge that has started since this call. `merge` must not reject. */
  async run(key: string, merge: () => Promise<void>): Promise<void> {
    await this.#join(key, merge);
    // The next merge must get its connection before the caller can close the pool, which would never answer its request.
    if (this.#turns.has(key)) await nextTurn();
  }

  #join(key: string, merge: () => Promise<void>): Promise<void> {
    const last = this.#turns.get(key);
    if (last?.isStarted === false) return last.ended;

    const start = () => {
      turn.isStarted = true;
      // A shared merge must not end with the handler that happened to ask for it first.
      return runDetached(merge);
    };
    const ended = (last?.ended.then(start) ?? merge()).then(() => {
      if (this.#turns.get(key) === turn) this.#turns.delete(key);
    });
    const turn: Turn = { isStarted: last === undefined, ended };
    this.#turns.set(key, turn);

    return ended;
  }
}
