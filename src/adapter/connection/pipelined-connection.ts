import { TransactionEndedError } from '../../core/basics/errors.ts';
import type { KyselyQuery, RawConnection } from '../drivers/kysely.ts';
import type { PgQueryClass, PgResult } from '../drivers/pg.ts';
import { commitCheck } from '../sql/postgresql/commit-check.ts';
import { startingWith } from '../sql/statement-patterns.ts';
import type { Pipeline } from '../transactions/state/transaction-record.ts';
import { sendRoundTrip, wasCopied, type RoundTrip } from './round-trip.ts';

type Result = Awaited<ReturnType<RawConnection['executeQuery']>>;

/** What the connections of one pool have in common. */
export interface PipelinePool {
  readonly Query: PgQueryClass;
  /** Set once a tracing agent has turned out to copy queries. Every statement then has its own round trip. */
  copiesQueries: boolean;
  cancel(connection: RawConnection): Promise<void>;
  discard(connection: RawConnection): void;
}

const begin = 'start transaction isolation level read committed';
/** The savepoint is empty. It lets the transaction go on if the check makes the server skip the COMMIT. */
const commitIfAllowed = ['savepoint durable_job_commit', commitCheck, 'commit'];
const afterSkippedCommit = 'rollback to durable_job_commit';
const failedCheckCode = '22P02';

/** The extended protocol runs these as the simple one does, unlike `copy` or a text with several statements. */
const shareable = startingWith(/(select|insert|update|delete|with|savepoint)\b/);
const write = startingWith(/(insert|update)\b/);
const returning = /\breturning\b/i;
const connectionLoss = /^(ECONNRESET|EPIPE|57P0[125]|08\w{3}) |Connection terminated|is not queryable$/;

/**
 * The connection of one transaction on PostgreSQL. BEGIN and the final flush's writes wait for the next statement, and
 * COMMIT can follow the outcome in its round trip. The server gets all statements in their usual order. Kysely makes
 * one call at a time.
 */
export class PipelinedConnection implements RawConnection, Pipeline {
  readonly raw: RawConnection;
  readonly release: () => void;
  isLateWrite: (() => boolean) | undefined = undefined;
  lateWriteError: Error | undefined = undefined;
  hasCommitted = false;
  wasDead = false;
  readonly #pool: PipelinePool;
  readonly #signal: AbortSignal | undefined;
  /** The statements that were answered at once, and that the server has yet to get. */
  #waiting = [begin];
  #hasLateWrites = false;
  /** A waiting statement has failed. If that was BEGIN, a later one would commit by itself. */
  #isAborted = false;
  #commitError: Error | undefined;

  /** @param signal cancels late writes, as it would have in their own round trips */
  constructor(raw: RawConnection, release: () => void, pool: PipelinePool, signal: AbortSignal | undefined) {
    this.raw = raw;
    this.release = release;
    this.#pool = pool;
    this.#signal = signal;
  }

  executeQuery(query: KyselyQuery<unknown>, options?: object): Promise<Result> {
    const { sql, parameters } = query;
    if (this.#isAborted || this.hasCommitted) return Promise.reject(this.#refusal());
    if (this.#waiting.length === 0 && this.isLateWrite === undefined) return this.raw.executeQuery(query, options);

    const isPlain = typeof sql === 'string' && parameters.length === 0 && options === undefined && !sql.includes(';');
    if (isPlain && this.isLateWrite?.() && write.test(sql) && !returning.test(sql)) {
      this.#waiting.push(sql);
      this.#hasLateWrites = true;
      return Promise.resolve({ rows: [] });
    }

    return this.#afterWaiting(query, options, isPlain && shareable.test(sql) ? sql : undefined);
  }

  /**
   * Sends a statement with those that wait, and with COMMIT if it `commits` and allows that.
   *
   * @param prelude commands that belong to the statement
   * @returns undefined if it must be sent alone
   */
  async share(main: RoundTrip['main'], commits = false, prelude: string[] = []): Promise<PgResult | undefined> {
    if (this.#isAborted || this.hasCommitted) throw this.#refusal();
    if (this.#pool.copiesQueries || (this.#waiting.length === 0 && !commits)) return undefined;

    const waiting = this.#waiting;
    const before = [...waiting, ...prelude];
    const trip = { before, confirmsFirst: waiting[0] === begin, main, after: commits ? commitIfAllowed : [] };
    const reply = await this.#sending(() => sendRoundTrip(this.raw, this.#pool.Query, trip));
    const { completed, result, error } = reply;
    if (wasCopied(reply)) {
      this.#pool.copiesQueries = true;
      this.#waiting = waiting;
      return undefined;
    }

    if (error === null) {
      this.hasCommitted = commits;
    } else if (completed < waiting.length) {
      throw this.#abort(waiting[completed]!, error);
    } else if (result === undefined || !commits) {
      // As `pg` does for a promise, so that the stack leads to the application's call.
      Error.captureStackTrace(error);
      throw error;
    } else if (completed === before.length + 2 && Reflect.get(error, 'code') === failedCheckCode) {
      this.#waiting.push(afterSkippedCommit);
    } else {
      this.#commitError = error;
    }
    return result;
  }

  async *streamQuery(...args: unknown[]): AsyncGenerator<unknown> {
    await this.#sendWaiting();
    yield* this.raw.streamQuery!(...args);
  }

  cancelQuery(): Promise<void> {
    return this.#pool.cancel(this.raw);
  }

  collectSessionInfo(): Promise<void> {
    return this.raw.collectSessionInfo!();
  }

  killSession(...args: unknown[]): Promise<void> {
    return this.raw.killSession!(...args);
  }

  async commit(): Promise<void> {
    if (this.#commitError !== undefined) throw this.#commitError;
    if (this.hasCommitted) return;

    const { rows } = await this.executeQuery({ sql: 'commit', parameters: [] });
    if (rows[0]?.command === 'ROLLBACK') {
      throw new TransactionEndedError('The database rolled it back, because one of its statements had failed.');
    }
  }

  async rollBack(): Promise<void> {
    const isOpen = this.#waiting[0] !== begin && !this.hasCommitted;
    this.#isAborted = true;
    try {
      if (isOpen) await this.raw.executeQuery({ sql: 'rollback', parameters: [] });
    } catch (error) {
      this.#pool.discard(this.raw);
      throw error;
    }
  }

  /** @param text that of a statement which can share its round trip */
  async #afterWaiting(query: KyselyQuery<unknown>, options: object | undefined, text?: string): Promise<Result> {
    const shared = text === undefined ? undefined : await this.share({ text });
    if (shared === undefined) {
      await this.#sendWaiting();
      return this.raw.executeQuery(query, options);
    }

    const { command, rowCount, rows } = shared;
    return { numAffectedRows: /^(INSERT|UPDATE|DELETE|MERGE)$/.test(command) ? BigInt(rowCount!) : undefined, rows };
  }

  async #sendWaiting(): Promise<void> {
    if (this.#isAborted || this.hasCommitted) throw this.#refusal();

    const waiting = this.#waiting;
    await this.#sending(async () => {
      for (const sql of waiting) {
        await this.raw.executeQuery({ sql, parameters: [] }).catch((error: Error) => {
          throw this.#abort(sql, error);
        });
      }
    });
  }

  /** Runs `send`, which takes the waiting statements. */
  #sending<T>(send: () => Promise<T>): Promise<T> {
    const signal = this.#hasLateWrites && this.#waiting.length > 0 ? this.#signal : undefined;
    signal?.throwIfAborted();
    this.#waiting = [];
    if (signal === undefined) return send();

    // The reply is still awaited, because only it tells whether the COMMIT came first.
    let cancelling: Promise<void> | undefined;
    const cancel = () => void (cancelling = this.cancelQuery());
    signal.addEventListener('abort', cancel);

    return send().finally(() => (signal.removeEventListener('abort', cancel), cancelling));
  }

  /** @returns the error for the statement that was to follow the failed one */
  #abort(failed: string, error: Error): Error {
    this.#isAborted = true;
    this.wasDead = failed === begin && connectionLoss.test(`${Reflect.get(error, 'code')} ${error.message}`);
    if (!this.#hasLateWrites) return error;

    this.lateWriteError = error;
    return this.#refusal();
  }

  #refusal(): Error {
    const aborted = 'current transaction is aborted, commands ignored until end of transaction block';
    return this.hasCommitted
      ? new Error('Transaction is already committed')
      : Object.assign(new Error(aborted), { code: '25P02' });
  }
}
