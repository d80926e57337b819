import { TransactionEndedError } from '../../../core/basics/errors.ts';
import { consistingOf, startingWith } from '../../sql/statement-patterns.ts';

export type MayEndTransaction = (error: unknown) => boolean;

/** Sends SQL on the transaction's connection, past the guard. */
export type Send = (sql: string) => Promise<unknown>;

const commit = startingWith(/commit\b/);
const rollback = startingWith(/rollback\b/);
const end = consistingOf(/commit|rollback/);
const rollbackToSavepoint = startingWith(/rollback\s+(work\s+)?to\b/);
/** What a `finally` block sends to reset its pooled connection. None of these can write a row or commit. */
const sessionResets = [
  /set\s+(session\s+|@@session\.|@@?)?(?!autocommit|password)\w+\s*=\s*([\w@.]+|'[^'\\]*')/,
  /use\s+(\w+|`[^`]+`)/,
  /(select|do)\s+release_lock\('[^'\\]*'\)(\s+as\s+\w+)?/,
].map(consistingOf);

/**
 * Makes a transaction fail as it would on PostgreSQL, on a database that goes on after errors. There a deadlock rolls
 * the transaction back and later statements autocommit, and other errors undo only their statement. Once the
 * transaction is aborted, the guard refuses every statement but a rollback or a reset of the session, whoever sends it.
 * It can't tell the implicit commit of DDL that has timed out on a lock from a rollback, so it refuses statements after
 * that too.
 */
export class MysqlTransactionGuard {
  /** Whether plain reads miss what was committed after the transaction's first read. */
  readonly hasSnapshot: boolean;
  /** The latest error of any statement. */
  lastError: unknown;
  /** Whether a `commit` or `rollback` has succeeded. */
  hasSeenEnd = false;
  readonly #send: Send;
  readonly #mayEndTransaction: MayEndTransaction;
  #abort: { readonly cause: unknown; readonly isRolledBack: boolean } | null = null;
  #last: Promise<unknown> = Promise.resolve();
  #pending = 0;

  constructor(send: Send, mayEndTransaction: MayEndTransaction, hasSnapshot: boolean) {
    this.#send = send;
    this.#mayEndTransaction = mayEndTransaction;
    this.hasSnapshot = hasSnapshot;
  }

  /** Sends one statement at a time: one that the driver had queued behind a deadlock would autocommit. */
  run<T>(sql: string, execute: () => Promise<T>): Promise<T> {
    return this.#inTurn(async () => {
      const result = await (this.#abort === null ? this.#watch(execute) : this.#whileAborted(sql, execute));
      this.hasSeenEnd ||= end.test(sql);
      return result;
    });
  }

  /**
   * Sends a statement of the connection's next user. knex returns a connection to the pool if its rollback takes five
   * seconds, and a `begin` that overtook the rollback would commit the transaction.
   */
  runAfterEnd<T>(execute: () => Promise<T>): Promise<T> {
    return this.#pending === 0 ? execute() : this.#inTurn(execute);
  }

  /** Refuses statements until the transaction, or a savepoint that is open now, is rolled back. */
  abort(cause: unknown): void {
    this.#abort ??= { cause, isRolledBack: false };
  }

  /** Asks the database whether the transaction is still open, for a guard that didn't see it begin. */
  verify(): Promise<void> {
    return this.#inTurn(() => this.#probe(undefined));
  }

  /** @throws TransactionEndedError */
  assertNotAborted(): void {
    if (this.#abort !== null) {
      throw this.#refusal();
    }
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work);
    const leave = () => void this.#pending--;
    this.#pending++;
    this.#last = result.then(leave, leave);

    return result;
  }

  async #watch<T>(execute: () => Promise<T>): Promise<T> {
    try {
      return await execute();
    } catch (error) {
      this.lastError = error;
      if (this.#mayEndTransaction(error)) {
        await this.#probe(error);
      }
      throw error;
    }
  }

  /** Outside a transaction, a savepoint is gone before it can be released. */
  async #probe(cause: unknown): Promise<void> {
    try {
      await this.#send('savepoint durable_job_probe');
      await this.#send('release savepoint durable_job_probe');
    } catch (error) {
      this.#abort = { cause: cause ?? error, isRolledBack: true };
    }
  }

  async #whileAborted<T>(sql: string, execute: () => Promise<T>): Promise<T> {
    const { cause, isRolledBack } = this.#abort!;
    if (rollbackToSavepoint.test(sql)) {
      // If the savepoint is gone, the error about that would hide the cause.
      const result = await (isRolledBack ? (this.#send('do 0') as Promise<T>) : execute());
      this.#abort = isRolledBack ? this.#abort : null;
      return result;
    }
    if (rollback.test(sql) || sessionResets.some(reset => reset.test(sql))) {
      return execute();
    }
    if (commit.test(sql)) {
      // After a failed commit, knex returns the connection to the pool without a rollback.
      this.#abort = { cause, isRolledBack: true };
      await this.#send('rollback');
    }

    throw this.#refusal();
  }

  #refusal(): TransactionEndedError {
    const { cause, isRolledBack } = this.#abort!;
    const why = isRolledBack ? 'It was rolled back after an error, such as a deadlock.' : 'A call in it has failed.';

    return new TransactionEndedError(
      `${why} Don't catch that error; let it propagate to the code that began the transaction, and repeat it there.`,
      { cause },
    );
  }
}
