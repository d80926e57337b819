import { SavepointConflictError } from '../../../core/basics/errors.ts';
import type { KnexTransaction } from '../../drivers/knex.ts';
import { libraryTable, startingWith } from '../../sql/statement-patterns.ts';

/** Something that a call has reported as stored. */
export interface Effect {
  /** Names it in an error. */
  readonly subject: string;
  /** Equal for calls that store the same row. */
  readonly key: string | symbol;
  /** False if the call found it stored already. */
  readonly isWritten: boolean;
}

/** The transaction or savepoint in which a call was made. */
interface Scope {
  readonly parent: Scope | undefined;
  readonly isRolledBack: boolean;
}

interface Call {
  readonly transaction: Scope;
  effects: readonly Effect[];
  /** How many calls had begun when a rollback undid a write of this one. */
  undoneAt?: number;
}

const knexSavepoint = startingWith(/(release |rollback to |)savepoint (trx\d+)/);
const writingVerb = new RegExp(
  `${startingWith(/(insert|update|delete)\s/).source}|([()]|\\*/)\\s*(insert|update|delete)\\s`,
  'i',
);

/**
 * Mirrors the database's stack of savepoints, to tell which of the library's calls a rollback has undone. The database
 * undoes all that the connection has written since the savepoint, including the writes of parallel branches.
 * Those wait for a nested `transactional()`, but not for a savepoint that the application opens itself.
 */
export class SavepointLog {
  readonly #savepoints: Array<{ readonly name: string; readonly writesBefore: number }> = [];
  readonly #calls: Call[] = [];
  /** The call of each write that hasn't been undone, in the order of execution. */
  readonly #writes: Call[] = [];
  /** knex reports each statement. With Kysely, a call counts as one write, because savepoints wait for its end. */
  readonly #seesStatements: boolean;
  #hasRollback = false;
  #running: Call | undefined;
  /** Counts as a write in every savepoint that begins. */
  #ongoing: Call | undefined;

  constructor(root: Partial<Pick<KnexTransaction, 'on'>>) {
    this.#seesStatements = root.on !== undefined;
    root.on?.('query', ({ sql = '' }) => this.#onStatement(sql));
  }

  begin(name: string): void {
    this.#savepoints.push({ name, writesBefore: this.#writes.length });
    if (this.#ongoing !== undefined) this.#writes.push(this.#ongoing);
  }

  release(name: string): void {
    this.#savepoints.length = Math.max(this.#indexOf(name), 0);
  }

  /** An unknown savepoint is older than the log, and so than all of its writes. */
  rollBackTo(name: string): void {
    this.#hasRollback = true;
    this.#savepoints.length = this.#indexOf(name) + 1;
    for (const call of this.#writes.splice(this.#savepoints.at(-1)?.writesBefore ?? 0)) {
      call.undoneAt ??= this.#calls.length;
    }
  }

  async record<T>(transaction: Scope, work: () => Promise<T>, effectsOf: EffectsOf<T>): Promise<T> {
    const call: Call = { transaction, effects: [] };
    this.#calls.push(call);
    this.#running = call;
    if (!this.#seesStatements) {
      this.#writes.push(call);
    }

    try {
      const result = await work();
      call.effects = effectsOf(result);
      return result;
    } finally {
      this.#running = undefined;
    }
  }

  expect(transaction: Scope, subject: string): Call {
    const call = { transaction, effects: [{ subject, key: Symbol(), isWritten: true }] };
    this.#calls.push(call);
    this.#writes.push(call);

    return call;
  }

  async expectDuring(transaction: Scope, subject: string, write: () => Promise<void>): Promise<void> {
    this.#ongoing = this.expect(transaction, subject);
    try {
      await write();
    } finally {
      this.#ongoing = undefined;
    }
  }

  assertNoConflict(within: Scope): void {
    if (!this.#hasRollback) {
      return;
    }

    const writers = new Map<Effect['key'], Call>();
    const lost = new Map<Effect['key'], string>();

    for (const [index, call] of this.#calls.entries()) {
      if (!isWithin(call.transaction, within)) continue;

      const isWanted = !call.transaction.isRolledBack;
      for (const { key, subject, isWritten } of call.effects) {
        if (isWritten) writers.set(key, call);

        if (index < (writers.get(key)?.undoneAt ?? 0)) {
          if (isWanted) lost.set(key, subject);
        } else if (isWanted) {
          lost.delete(key);
        }
      }
    }

    const [subject] = lost.values();
    if (subject !== undefined) {
      throw new SavepointConflictError(subject, 'undone');
    }
  }

  /** MikroORM 7 gives siblings the same name, and the database takes the latest. */
  #indexOf(name: string): number {
    return this.#savepoints.findLastIndex(savepoint => savepoint.name === name);
  }

  #onStatement(sql: string): void {
    const [, verb = '', name] = knexSavepoint.exec(sql) ?? [];
    if (name === undefined) {
      if (this.#running !== undefined && writingVerb.test(sql) && libraryTable.test(sql)) {
        this.#writes.push(this.#running);
      }
    } else if (verb === '') {
      this.begin(name);
    } else if (/release/i.test(verb)) {
      this.release(name);
    } else {
      this.rollBackTo(name);
    }
  }
}

export type EffectsOf<T> = (result: T) => readonly Effect[];

function isWithin(transaction: Scope | undefined, ancestor: Scope): boolean {
  return transaction !== undefined && (transaction === ancestor || isWithin(transaction.parent, ancestor));
}
