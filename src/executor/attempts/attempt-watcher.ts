import { withLog } from '../../core/contracts/attempt-logs.ts';
import type { Progress } from '../../core/contracts/attempt.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import type { ResolvedExecutorOptions } from '../../core/attempts/executor-options.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { AttemptStatus, JobStore, ProgressReport } from '../../core/contracts/job-store.ts';
import { eventAttempt } from '../../core/events/events.ts';
import { LoopHealth, type Problems } from '../../core/events/problems.ts';
import type { LogVersion } from './attempt-log.ts';
import type { RunningAttempt, RunningAttempts } from './running-attempt.ts';
import { WakeUp } from '../../core/loops/waiting.ts';

/** `pollsStatus`: whether every tick reads the statuses, because other processes can't notify it of a cancel. */
type WatcherOptions = ResolvedExecutorOptions & { readonly pollsStatus?: boolean };

/**
 * Stores the progress and logs of running attempts, and aborts attempts whose job has a cancel request or is no
 * longer theirs. Its loop runs only while attempts are running.
 */
export class AttemptWatcher {
  readonly #store: Pick<JobStore, 'progress' | 'status'>;
  readonly #running: RunningAttempts;
  readonly #events: Pick<EventStream, 'emit' | 'isHeard'>;
  readonly #problems: Pick<Problems, 'clear'>;
  readonly #tickMs: number;
  readonly #ticksPerStatus: number;
  readonly #closing = new AbortController();
  readonly #progressHealth: LoopHealth;
  readonly #statusHealth: LoopHealth;
  readonly #woken = new WakeUp();
  #watching: Promise<void> | null = null;
  #isStatusWanted = false;
  /** Whether a cancel notification matched no running attempt. An in-flight claim may be about to return that job. */
  #mayBeginCancelled = false;

  constructor(
    store: Pick<JobStore, 'progress' | 'status'>,
    running: RunningAttempts,
    { progressIntervalMs, renewEveryMs, leaseMs, pollsStatus }: WatcherOptions,
    events: Pick<EventStream, 'emit' | 'isHeard'>,
    problems: Pick<Problems, 'report' | 'clear'>,
  ) {
    this.#store = store;
    this.#running = running;
    this.#events = events;
    this.#problems = problems;
    this.#tickMs = progressIntervalMs;
    // If the executor has a lease, each renewal returns the statuses of its attempts, so no polling is needed.
    const ticksPerStatus = leaseMs === null ? Math.floor(renewEveryMs / progressIntervalMs) : Infinity;
    this.#ticksPerStatus = pollsStatus ? 1 : ticksPerStatus;
    this.#progressHealth = new LoopHealth('progress', events, problems);
    this.#statusHealth = new LoopHealth('status', events, problems);
  }

  /** Starts the loop unless it is running. Call it when an attempt begins. */
  watch(): void {
    if (this.#mayBeginCancelled) {
      this.#mayBeginCancelled = false;
      this.#readStatusNow();
    }
    // With no running attempts, the loop would end before the assignment and leave `#watching` set.
    if (this.#running.size > 0) {
      this.#watching ??= this.#tickWhileRunning();
    }
  }

  /** Handles an attempt's status as reported by a lease renewal. */
  handleStatus(token: string, status: AttemptStatus): void {
    const run = this.#running.get(token);
    if (run !== undefined) {
      this.#applyStatus(run, status);
    }
  }

  /** Reads the status of all running attempts with the next tick. */
  readStatusSoon(): void {
    this.#isStatusWanted = true;
  }

  /** Call on a cancel notification. It may be wrong or stale, so the cancel request is verified in the database. */
  checkCancelRequest(key: JobKey): void {
    if (this.#running.of(key).length > 0) {
      this.#readStatusNow();
    } else {
      this.#mayBeginCancelled = true;
    }
  }

  /** Stops the loop and writes the last progress of attempts that the shutdown interrupted, which get no outcome. */
  async close(unsettled: readonly RunningAttempt[]): Promise<void> {
    this.#closing.abort();
    await this.#watching;
    await this.#reportProgress(unsettled);
    unsettled.forEach(run => run.log?.forwardUnsent());
  }

  #readStatusNow(): void {
    this.#isStatusWanted = true;
    this.#woken.notify();
  }

  async #tickWhileRunning(): Promise<void> {
    for (let tick = 1; this.#running.size > 0 && !this.#closing.signal.aborted; tick++) {
      await this.#woken.wait(this.#tickMs, this.#closing.signal);
      this.#woken.clear();
      if (!this.#closing.signal.aborted) {
        await this.#tick(tick);
      }
    }
    this.#watching = null;
    // The loop has ended, so no later tick would clear these entries of the executor's health report.
    this.#problems.clear('progress_failed');
    this.#problems.clear('status_failed');
  }

  async #tick(tick: number): Promise<void> {
    await this.#reportProgress(this.#open());

    if (this.#isStatusWanted || tick % this.#ticksPerStatus === 0) {
      this.#isStatusWanted = false;
      await this.#readStatus();
    }
  }

  #open(): RunningAttempt[] {
    return [...this.#running].filter(run => !run.isOver && !run.wasAborted('lost'));
  }

  async #reportProgress(runs: readonly RunningAttempt[]): Promise<void> {
    const changed = changesOf(runs);
    if (changed.length === 0) {
      this.#problems.clear('progress_failed');
      return;
    }

    try {
      const answers = await this.#store.progress(changed.map(reportOf));
      answers.forEach(({ status, written }, index) => {
        const { run, progress, log } = changed[index]!;
        // An open transaction may have locked the job; the progress is then resent on the next tick.
        if (progress !== null && (written || status !== 'active')) {
          run.progress.markSent(progress);
        }
        if (log !== null && written) {
          run.log!.markSent(log);
        }
        if (progress !== null && written) {
          this.#emitProgressed(run, progress);
        }
        this.#applyStatus(run, status);
      });
      this.#progressHealth.worked();
    } catch (error) {
      this.#progressHealth.failed(error);
    }
  }

  #emitProgressed({ attempt }: RunningAttempt, { value, message }: Progress): void {
    if (this.#events.isHeard) {
      this.#events.emit({ event: 'attempt_progressed', ...eventAttempt(attempt), progress: value, message });
    }
  }

  async #readStatus(): Promise<void> {
    const runs = this.#open();
    if (runs.length === 0) {
      return;
    }

    try {
      const statuses = await this.#store.status(runs.map(run => run.ref));
      statuses.forEach((status, index) => this.#applyStatus(runs[index]!, status));
      this.#statusHealth.worked();
    } catch (error) {
      this.#isStatusWanted = true;
      this.#statusHealth.failed(error);
    }
  }

  #applyStatus(run: RunningAttempt, status: AttemptStatus): void {
    switch (status) {
      case 'active':
        return;
      case 'cancel_requested':
        run.abort('cancelled');
        return;
      case 'ended':
        return this.#lose(run);
    }
  }

  /** Aborts an attempt that no longer owns its job, unless it has ended normally since the status query was sent. */
  #lose(run: RunningAttempt): void {
    if (!run.isOver && !run.isSettling && !run.wasAborted('lost')) {
      run.lose();
      this.#events.emit({ event: 'attempt_lost', ...eventAttempt(run.attempt) });
    }
  }
}

/** What an attempt has to store: its progress, its log, or both. */
interface Change {
  readonly run: RunningAttempt;
  readonly progress: Progress | null;
  readonly log: LogVersion | null;
}

/** Bounds a write, which a shutdown waits for before it recovers its jobs. Further logs wait for the next tick. */
const maxLogBytesPerWrite = 4_000_000;

function changesOf(runs: readonly RunningAttempt[]): Change[] {
  let logBytes = 0;

  return runs.flatMap(run => {
    // An attempt that the shutdown has ended gets no later tick, and one that is settling has locked its job.
    const isLogDue = run.log !== null && (run.log.tick() || run.isOver) && !run.isSettling;
    const log = isLogDue && logBytes < maxLogBytesPerWrite ? run.log!.unsent : null;
    const progress = run.progress.unsent;
    logBytes += log?.text.length ?? 0;

    return progress === null && log === null ? [] : [{ run, progress, log }];
  });
}

function reportOf({ run, progress, log }: Change): ProgressReport {
  return { ...run.ref, ...(log === null ? progress! : withLog(progress, log.text)) };
}
