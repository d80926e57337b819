import type { EntityManager } from '@mikro-orm/core';
import { uptime } from '../../../core/basics/clock.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { SessionTransaction } from '../../sql/dialect.ts';
import { runnerOf, sql, type Run } from '../../sql/statement.ts';
import { isConnected } from '../closed-orm.ts';
import { runOn } from '../run.ts';
import { checkOut } from './with-connection.ts';

/** A checked-out connection. */
interface Held {
  readonly run: Run;
  readonly since: Micros;
  readonly release: () => Promise<void>;
  timer?: NodeJS.Timeout;
}

const commit = sql`commit`;
const rollback = sql`rollback`;
/** Background work counts as busy after this many transactions with less than `longestGap` between them. */
const busyAfter = 20;
const longestGap: Micros = 100_000;
const keepIdleMs = 2;
/** After this time a connection returns to the pool, where the application may be waiting for it. */
const longestHold: Micros = 100_000;

/**
 * Runs transactions that change session variables. A connection returns to the pool as it was, or closed. Busy
 * background work passes its connection straight to its next transaction, which saves two round trips of six.
 */
export class SessionTransactions {
  readonly #em: EntityManager;
  readonly #statements: SessionTransaction;
  readonly #idle = new Set<Held>();
  #streak = 0;
  #lastEndedAt: Micros = 0;

  constructor(em: EntityManager, statements: SessionTransaction) {
    this.#em = em;
    this.#statements = statements;
  }

  /** @param onAcquired given for the application's calls, which always check out a connection of their own */
  async run<T>(work: (run: Run) => Promise<T>, onAcquired?: () => void): Promise<T> {
    const isBusy = onAcquired === undefined && this.#countTransaction() > busyAfter;
    const reused = isBusy ? this.#takeIdle() : undefined;
    const held = reused ?? (await this.#checkOut(onAcquired));
    let result: T;

    try {
      if (reused === undefined) await held.run(this.#statements.begin);
      result = await confined(held.run, work);
      await held.run(commit);
    } catch (error) {
      await this.#giveBack(held, rollback);
      throw error;
    }

    this.#lastEndedAt = uptime.now();
    if (isBusy && isYoung(held)) {
      this.#idle.add(held);
      held.timer = setTimeout(() => this.#idle.delete(held) && void this.#giveBack(held), keepIdleMs);
    } else {
      await this.#giveBack(held);
    }
    return result;
  }

  #countTransaction(): number {
    return (this.#streak = uptime.now() - this.#lastEndedAt < longestGap ? this.#streak + 1 : 0);
  }

  #takeIdle(): Held | undefined {
    const held = [...this.#idle].find(isYoung);
    if (held !== undefined) {
      this.#idle.delete(held);
      clearTimeout(held.timer);
    }

    return held;
  }

  async #checkOut(onAcquired?: () => void): Promise<Held> {
    const { connection, release } = await checkOut(this.#em);
    try {
      onAcquired?.();
    } catch (error) {
      await release();
      throw error;
    }

    return { run: runOn(this.#em, connection, null), since: uptime.now(), release };
  }

  /** Never rejects. Nothing is restored after a failed rollback, because restoring autocommit would commit. */
  async #giveBack({ run, release }: Held, first?: typeof rollback): Promise<void> {
    // A statement would make MikroORM 7 reopen a closed ORM, whose connections are closed anyway.
    const send: Run = statement => (isConnected(this.#em) ? run(statement) : Promise.resolve([]));

    try {
      if (first !== undefined) await send(first);
      await send(this.#statements.restore);
    } catch {
      // This statement fails when it succeeds, and also if the connection is lost already.
      await send(this.#statements.disconnect).catch(() => {});
    }
    await release();
  }
}

function isYoung({ since }: Held): boolean {
  return uptime.now() - since < longestHold;
}

/** Lets no statement outlast `work`, because the restore would commit one that follows the rollback. */
async function confined<T>(run: Run, work: (run: Run) => Promise<T>): Promise<T> {
  const sent: Array<Promise<unknown>> = [];
  let isOpen = true;

  try {
    return await work(
      runnerOf(async statement => {
        if (!isOpen) throw new Error('The statement was not executed, because its transaction has ended.');
        const rows = run(statement);
        sent.push(rows);
        return rows;
      }),
    );
  } finally {
    isOpen = false;
    await Promise.allSettled(sent);
  }
}
