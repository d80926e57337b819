import type { LogFields, Logger } from '../../core/basics/logger.ts';
import type { ExecutorProblem } from '../../core/contracts/job-queries.ts';
import type { DatabaseWatch } from '../../core/events/problems.ts';
import { realDelay } from '../../core/loops/waiting.ts';

const warnings = {
  no_verdict:
    "a statement or login has had no answer for 30 s, and the server can't confirm that it is working on it; still " +
    'waiting. If the connection is lost, restart the process',
  handler:
    "a handler's statement has no answer, and the server isn't working on it. A proxy may have sent it to a " +
    'replica, so its connection stays open. If it is lost, restart the process, and give the job a `timeout`',
  application:
    "the application's own statements have no answer, and keep their pooled connections, which the library never " +
    'closes. Jobs and `orm.close()` may wait for them. If they are lost, restart the process, and set the timeouts ' +
    'of docs/tcp-keepalive.md in the package',
  session_kept:
    "a connection is lost, but its session and locks can't be ended on the server; still waiting. End the session, " +
    'and allow the database role to end its own',
  session_left:
    "the sessions of handlers that the shutdown has given up can't be ended on the server, and may keep their " +
    'locks until their statements end',
  hidden_pool:
    "the shutdown has given up a handler that uses a pool which the library can't reach, so `orm.close()` may wait " +
    "for its statements and transactions. Set the server's statement or lock timeout",
} as const;

export const closureReasons = {
  not_working: "the server answers on a new connection, and isn't working for this one",
  unreachable: "the server doesn't answer on a new connection either, and a shutdown is waiting",
  abandoned: 'its handler was abandoned',
} as const;

export type WarningReason = keyof typeof warnings;
export type ClosureReason = keyof typeof closureReasons;

const problem: ExecutorProblem = Object.freeze({
  code: 'database_silent',
  message: 'Statements get no answer from the database. See the log of the process.',
});

/** Connects the watches of one ORM's pools with its log, its `health()` and the shutdown of its executors. */
export class SilenceReport implements DatabaseWatch {
  /** That of the ORM's latest `Jobs`. */
  logger: Logger | undefined;
  /** The clock of the watches. It ignores an application's fake timers, and doesn't keep the process alive. */
  nextTick: () => Promise<void> = () => realDelay(1000, undefined, { ref: false });
  /** Whether the primary's pool is watched. */
  hasWatch = false;
  /** Resolves when `orm.close()` has ended the sessions of the handlers that a shutdown has given up. */
  sessionsEnded: Promise<void> = Promise.resolve();
  readonly #affected = new Set<object>();
  readonly #listeners = new Set<() => void>();
  #stops = 0;
  #givenUp: { readonly promise: Promise<void>; readonly resolve: () => void } | undefined;

  get current(): ExecutorProblem[] {
    return this.#affected.size > 0 ? [problem] : [];
  }

  /** Whether a shutdown waits for an executor, relay, consumer or call. */
  get isStopping(): boolean {
    return this.#stops > 0;
  }

  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  whileStopping<T>(stopped: Promise<T>): Promise<T> {
    this.#stops++;
    return stopped.finally(() => this.#stops--);
  }

  /** Resolves when a watch next finds that a shutdown waits for an unreachable server. */
  whenGivenUp(): Promise<void> {
    this.#givenUp ??= Promise.withResolvers<void>();
    return this.#givenUp.promise;
  }

  gaveUp(): void {
    this.#givenUp?.resolve();
    this.#givenUp = undefined;
  }

  setProblem(watch: object, isAffected: boolean): void {
    if (this.#affected.has(watch) !== isAffected) {
      this.#affected[isAffected ? 'add' : 'delete'](watch);
      this.#listeners.forEach(listener => listener());
    }
  }

  stillWaiting(reason: WarningReason, connections?: number, error?: unknown): void {
    const fields: LogFields = { event: 'database_silent', reason, connections, error };
    this.logger?.warn(fields, warnings[reason]);
  }

  closingGivenUp(connections: number, seconds: number): void {
    this.logger?.error(
      { event: 'stop_incomplete', connections },
      `\`orm.close()\` has waited ${seconds} s for handlers that the shutdown had given up, so it closes their ` +
        'connections, which rolls back their open transactions',
    );
  }

  closed(reason: ClosureReason, connections: number, endedSessions: number): void {
    const advice =
      endedSessions < connections
        ? ". If jobs now wait for the locks of a lost session, set the server's timeouts of docs/tcp-keepalive.md in " +
          'the package'
        : '';

    this.logger?.error(
      { event: 'connections_closed', reason, connections, endedSessions },
      `closed a connection that had fallen silent, as after a failover: ${closureReasons[reason]}${advice}`,
    );
  }
}

const reports = new WeakMap<object, SilenceReport>();

/** @param driver an ORM's driver, because all `Jobs` instances on an ORM share its pools */
export function silenceReportOf(driver: object): SilenceReport {
  const report = reports.get(driver) ?? new SilenceReport();
  reports.set(driver, report);

  return report;
}
