import type { ResolvedExecutorOptions } from '../core/attempts/executor-options.ts';
import { longestTimerMs } from '../core/basics/duration.ts';
import type { Logger } from '../core/basics/logger.ts';
import type { Attempt } from '../core/contracts/attempt.ts';
import { eventAttempt } from '../core/events/events.ts';
import { settlesWithin, sleep } from '../core/loops/waiting.ts';
import type { AttemptWatcher } from './attempts/attempt-watcher.ts';
import type { RunningAttempt, RunningAttempts } from './attempts/running-attempt.ts';
import type { Settler } from './attempts/settler.ts';
import type { StallWatch } from './attempts/stuck-handlers.ts';
import type { CompleteHost } from './executor-host.ts';
import type { AttemptStatistics } from './maintenance/attempt-statistics.ts';
import type { LeaseKeeper } from './maintenance/lease.ts';
import { recoverInterrupted } from './maintenance/recovery.ts';

/** How long a shutdown waits for its final database writes after `drainTimeout` + `abortGrace`. */
export const finalWritesMs = 2000;

type ShutdownParts<Em> = CompleteHost<Em> & {
  readonly options: ResolvedExecutorOptions;
  readonly running: RunningAttempts;
  /** Attempts interrupted by the shutdown, by token. */
  readonly interrupted: Map<string, RunningAttempt>;
  readonly lease: LeaseKeeper;
  readonly settler: Settler;
  readonly stalls: StallWatch;
  readonly watcher: AttemptWatcher;
  readonly statistics: AttemptStatistics;
  /** The loops that `stopping` ends. */
  readonly loops: Promise<unknown>;
  /** The lease renewals, which `released` ends. */
  readonly renewing: Promise<void>;
  readonly unsubscribe: () => Promise<void>;
};

/** The graceful shutdown of a started executor, and the signals with which its stages end the executor's loops. */
export class Shutdown {
  readonly #stopping = new AbortController();
  readonly #released = new AbortController();
  readonly #deadline = new AbortController();

  /** Aborted when the shutdown begins. */
  get stopping(): AbortSignal {
    return this.#stopping.signal;
  }

  /** Aborted when the executor holds no more jobs. Lease renewals continue until then. */
  get released(): AbortSignal {
    return this.#released.signal;
  }

  /** Aborted after `drainTimeout` + `abortGrace`, which ends the retries of pending writes. */
  get deadline(): AbortSignal {
    return this.#deadline.signal;
  }

  /** Never rejects. */
  async run<Em>(parts: ShutdownParts<Em>): Promise<void> {
    const { environment, running } = parts;
    const { drainTimeoutMs, abortGraceMs } = parts.options;
    this.#stopping.abort();
    const deadlineMs = Math.min(drainTimeoutMs + abortGraceMs, longestTimerMs);
    const timer = setTimeout(() => this.#deadline.abort(), deadlineMs);

    if (!(await settlesWithin(running.whenEmpty(), drainTimeoutMs))) {
      [...running].forEach(run => run.abort('stopped'));
      await settlesWithin(running.whenEmpty(), abortGraceMs);
    }
    const flushed = this.#flush(parts);
    if (!environment.isClosed) {
      await sleep(null, this.deadline, wake => void flushed.then(wake, wake));
    }
    // A handler may hold the only connection. Nothing can be written then, so the jobs are left to recovery.
    if (!(await settlesWithin(flushed, environment.isClosed ? 0 : finalWritesMs))) {
      this.#abandon(parts);
    }
    clearTimeout(timer);
  }

  async #flush<Em>(parts: ShutdownParts<Em>): Promise<void> {
    const { interrupted, lease, events } = parts;
    // First, to abort the handlers' transactions: they may hold all connections, and the next steps need one.
    giveUpRunning(parts);
    await parts.stalls.close();
    await parts.watcher.close([...interrupted.values()]);

    await parts.loops;
    const attempts = [...interrupted.values()].map(run => run.attempt);
    const recovered = await recoverInterrupted(parts, lease.executorId, attempts, this.deadline);
    const unsettled = await parts.settler.close(this.deadline);
    await parts.statistics.close();

    await parts.unsubscribe();
    this.#released.abort();
    await parts.renewing;
    await lease.close();
    events.emit({ event: 'executor_stopped', executorId: lease.executorId, recovered, unsettled });
  }

  /** Abandons the shutdown, so that the executor doesn't keep the process alive while a call hangs. */
  #abandon<Em>({ environment, logger, lease, settler, unsubscribe }: ShutdownParts<Em>): void {
    const why = environment.isClosed
      ? 'the ORM was closed before the executor was stopped'
      : 'the executor timed out waiting for the database during shutdown';
    logger.error(
      { event: 'stop_incomplete', executorId: lease.executorId },
      `${why}; its jobs will be recovered by another executor or by the next start`,
    );

    // If the ORM was closed, the deadline hasn't passed yet, and writes would be retried forever.
    this.#deadline.abort();
    this.#released.abort();
    lease.abandon();
    settler.abandon();
    void unsubscribe();
  }
}

/** Marks the running attempts as lost, so that their handlers can no longer change their jobs. */
function giveUpRunning<Em>({ running, interrupted }: ShutdownParts<Em>): void {
  for (const run of [...running]) {
    run.lose();
    run.end();
    run.lazyEm?.giveUp?.();
    if (!run.isPostponed) interrupted.set(run.token, run);
    running.remove(run);
  }
}

/** Reports the attempts that a process leaves running in the database, because it exits before its shutdown has ended. */
export function warnOfExit(logger: Logger, executorId: string, attempts: ReadonlySet<Attempt>): void {
  if (attempts.size === 0) {
    return;
  }

  const jobs = [...attempts].slice(0, 100).map(eventAttempt);
  logger.warn(
    { event: 'exit_before_stop', executorId, running: attempts.size, jobs },
    'the process is exiting while jobs are running, so they will be recovered as after a crash. Await ' +
      '`jobs.stop()` before the exit. If a framework such as Next.js exits on a signal, pass ' +
      '`{ deferListeners: true }` as the second argument of `jobs.stopOnSignals()`',
  );
}
