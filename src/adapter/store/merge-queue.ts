import { runDetached } from '../../core/loops/async-context.ts';
import { awaitOnSignals } from '../../core/loops/stop-on-signals.ts';
import { settlesWithin } from '../../core/loops/waiting.ts';
import type { OwnSession } from '../connection/sessions.ts';
import type { Tables } from '../sql/tables.ts';

/** Never rejects. With `busy`, it adds the keys that another merge has locked to that array, instead of waiting. */
type MergeKeys = (hashes: readonly string[], busy?: string[]) => Promise<void>;

interface MergeQueueDeps {
  readonly session: OwnSession;
  readonly connectionTimeoutMs: number;
  /** Makes `orm.close()` await `listener`, after whatever may still commit. Returns a function that undoes that. */
  readonly beforeClose: (listener: () => Promise<void>) => () => void;
}

interface Turn {
  /** A merge that has started may have read its jobs, so it doesn't cover a later commit. */
  isStarted: boolean;
  readonly ended: Promise<void>;
}

/** How long a shutdown waits for merges. It leaves the rest to the sweep. */
const drainTimeoutMs = 3000;

/**
 * Keeps commits from waiting for each other's merges. A commit merges its free keys itself. A busy key is merged in the
 * background after the current merge, once for all the commits that arrive meanwhile.
 */
export class MergeQueue {
  readonly #deps: MergeQueueDeps;
  /** The last merge of each key, by hash and table. */
  readonly #turns = new Map<string, Turn>();
  #unwatch: ReadonlyArray<() => void> = [];

  constructor(deps: MergeQueueDeps) {
    this.#deps = deps;
  }

  async run(tables: Tables, hashes: readonly string[], merge: MergeKeys): Promise<void> {
    // If a hook may select a tenant, a merge covers only the async context of its own commit.
    if (!(await this.#deps.session.canShareStatements())) {
      return merge(hashes);
    }

    const keyOf = (hash: string) => hash + tables.job.sql;
    const free = hashes.filter(hash => !this.#turns.has(keyOf(hash)));
    const behind = hashes.filter(hash => this.#turns.get(keyOf(hash))?.isStarted);

    if (behind.length > 0) {
      const ended = Promise.all(behind.map(hash => this.#turns.get(keyOf(hash))!.ended)).then(() => {
        turn.isStarted = true;
        return runDetached(merge, behind);
      });
      const turn = { isStarted: false, ended };
      this.#add(behind.map(keyOf), turn);
    }
    if (free.length > 0) {
      const busy: string[] = [];
      const tried = merge(free, busy);
      this.#add(free.map(keyOf), { isStarted: true, ended: tried.then(() => runDetached(merge, busy)) });
      await tried;
    }
  }

  /** Awaits the merges of the commits so far: those of one key, or all. Resolves with false after the timeout. */
  ended(hash = '', timeoutMs = this.#deps.connectionTimeoutMs): Promise<boolean> {
    const turns = [...this.#turns].filter(([key]) => key.startsWith(hash));
    return settlesWithin(Promise.all(turns.map(([, turn]) => turn.ended)), timeoutMs);
  }

  /** Forgets the merges that outlast its timeout, so that the next phase of a shutdown doesn't wait for them again. */
  readonly drain = async (): Promise<void> => {
    if (!(await this.ended('', drainTimeoutMs))) this.#forget([...this.#turns.keys()]);
  };

  /** The listeners exist only during merges, so that neither the process nor the ORM retains an unused `Jobs`. */
  #add(keys: readonly string[], turn: Turn): void {
    if (this.#turns.size === 0) {
      this.#unwatch = [awaitOnSignals(this.drain), this.#deps.beforeClose(this.drain)];
    }
    keys.forEach(key => this.#turns.set(key, turn));
    void turn.ended.then(() => this.#forget(keys.filter(key => this.#turns.get(key) === turn)));
  }

  #forget(keys: readonly string[]): void {
    keys.forEach(key => this.#turns.delete(key));
    if (this.#turns.size === 0) this.#unwatch.forEach(unwatch => unwatch());
  }
}
