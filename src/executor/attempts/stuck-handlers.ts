import type { ResolvedExecutorOptions } from '../../core/attempts/executor-options.ts';
import { msBetween, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt, Progress } from '../../core/contracts/attempt.ts';
import { eventAttempt } from '../../core/events/events.ts';
import type { Problems } from '../../core/events/problems.ts';
import type { SharedSlots } from './batches/shared-slots.ts';
import type { RunningAttempt, RunningAttempts } from './running-attempt.ts';

const stalledAfterMs = 60_000;
/** A query for due jobs that takes this long is probably waiting for a connection that the handlers hold. */
const slowQueryMs = 5000;
/** The maximum number of jobs listed in a log entry. */
const maxNamed = 10;

interface StallWatchParts {
  readonly running: RunningAttempts;
  readonly options: ResolvedExecutorOptions;
  /** How many handlers may run now. */
  readonly slots: { readonly limit: number };
  readonly sharedSlots: SharedSlots;
  /** Null if the queues share the executor's slots. */
  readonly queueSlots: { filledBy(attempts: readonly Attempt[]): string[] } | null;
  /** When the next job that this executor serves in these queues is due; null: none is queued. */
  readonly nextDueAt: (queues: readonly string[] | null) => Promise<Micros | null>;
  readonly problems: Pick<Problems, 'report' | 'clear'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Slots that have all been held for `stalledAfterMs` without progress. */
interface IdleSlots {
  readonly runs: readonly RunningAttempt[];
  /** The queues whose own slots these are; null if they are all of the executor's slots. */
  readonly queues: readonly string[] | null;
}

interface Observation {
  progress: Progress | null;
  /** When the attempt began, or last reported new progress or completed a step. */
  activeAt: Micros;
  cancelledAt: Micros | null;
  isCancelLogged: boolean;
}

/**
 * Reports handlers that the executor has to keep waiting for: those that ignore a cancel, and those that hold every
 * slot (unit of the executor's `concurrency`) while jobs are due. It has its own timer, because a hung handler may hold
 * the connection that the executor's other loops wait for.
 */
export class StallWatch {
  readonly #parts: StallWatchParts;
  readonly #observations = new WeakMap<RunningAttempt, Observation>();
  #timer: NodeJS.Timeout | undefined;
  #isStalled = false;
  #queriedAt: Micros | null = null;
  #query: Promise<void> | null = null;

  constructor(parts: StallWatchParts) {
    this.#parts = parts;
  }

  /** Starts the periodic check unless it is running. Call it when an attempt begins. */
  watch(): void {
    this.#timer ??= setInterval(() => this.#tick(), this.#parts.options.progressIntervalMs).unref();
  }

  async close(): Promise<void> {
    this.#stopTicking();
    await this.#query;
  }

  #stopTicking(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #tick(): void {
    const { running, clock } = this.#parts;
    const now = clock.now();

    this.#checkCancels(now);
    this.#checkSlots(now);
    if (running.size === 0) {
      this.#stopTicking();
    }
  }

  #checkCancels(now: Micros): void {
    const { running, options, problems, logger } = this.#parts;
    let ignored = 0;

    for (const run of running) {
      const seen = this.#observe(run, now);
      if (seen.cancelledAt === null || run.isOver || msBetween(seen.cancelledAt, now) < options.abortGraceMs) {
        continue;
      }

      ignored++;
      if (!seen.isCancelLogged) {
        seen.isCancelLogged = true;
        logger.warn(
          { event: 'cancel_ignored', ...eventAttempt(run.attempt) },
          'a handler is still running `abortGrace` after its job was cancelled; it keeps its slot until it ends or times out',
        );
      }
    }

    if (ignored === 0) {
      return problems.clear('cancel_ignored');
    }
    problems.report(
      'cancel_ignored',
      `Handlers of cancelled jobs are still running (${ignored}). Pass \`job.signal\` to what they wait for, or set a \`timeout\`.`,
    );
  }

  #checkSlots(now: Micros): void {
    const idle = this.#idleSlots(now);
    if (idle === null) {
      this.#queriedAt = null;
      return this.#setStalled(null);
    }

    if (this.#query !== null) {
      this.#queriedAt ??= now;
      return msBetween(this.#queriedAt, now) >= slowQueryMs ? this.#setStalled(idle) : undefined;
    }

    if (this.#queriedAt === null || Math.abs(now - this.#queriedAt) >= 1000 * this.#parts.options.pollIntervalMs) {
      this.#queriedAt = now;
      this.#query = this.#queryDueJobs(idle).finally(() => (this.#query = null));
    }
  }

  #idleSlots(now: Micros): IdleSlots | null {
    const { running, slots, sharedSlots, queueSlots } = this.#parts;
    const isIdle = (run: RunningAttempt) => msBetween(this.#observe(run, now).activeAt, now) >= stalledAfterMs;
    const holders = new Map<object, RunningAttempt>();
    for (const run of running) {
      // A slot that a batch shares is idle only if all its jobs are.
      const slot = sharedSlots.of(run.attempt) ?? run;
      if (!holders.has(slot) || !isIdle(run)) holders.set(slot, run);
    }

    const runs = [...holders.values()].filter(isIdle);
    if (holders.size >= slots.limit && runs.length === holders.size) {
      return { runs, queues: null };
    }

    const queues = queueSlots?.filledBy(runs.map(run => run.attempt)) ?? [];
    return queues.length === 0 ? null : { runs: runs.filter(run => queues.includes(run.attempt.queue)), queues };
  }

  async #queryDueJobs({ queues }: IdleSlots): Promise<void> {
    const { nextDueAt, options, clock } = this.#parts;
    // A failed query counts as a due job: the handlers may be holding all connections, which is a stall too.
    const dueAt = await nextDueAt(queues ?? options.queues).catch(() => 0);
    const now = clock.now();

    this.#setStalled(dueAt !== null && dueAt <= now ? this.#idleSlots(now) : null);
  }

  #setStalled(stalled: IdleSlots | null): void {
    const { options, problems, logger } = this.#parts;
    const isStalled = stalled !== null;
    if (isStalled === this.#isStalled) {
      return;
    }

    this.#isStalled = isStalled;
    if (!isStalled) {
      problems.clear('slots_stalled');
      return logger.info({ event: 'slots_stalled_ended' }, 'the executor is no longer stalled');
    }

    const { runs, queues } = stalled;
    const which = queues === null ? '' : ` of ${queues.map(queue => `queue "${queue}"`).join(' and ')}`;
    const message =
      `All ${runs.length} slots${which} have been held for over a minute without progress, and jobs are due. ` +
      'Give handlers that can hang a `timeout`; call `job.progress()` in long ones, or raise `concurrency`.';
    const jobs = runs.slice(0, maxNamed).map(run => eventAttempt(run.attempt));
    // Handlers that all have a `timeout` are within their allowed time, so only log: `health()` isn't degraded.
    if (!runs.every(run => run.hasTimeout)) {
      problems.report('slots_stalled', message);
    }
    logger.warn({ event: 'slots_stalled', concurrency: options.concurrency, jobs }, message);
  }

  #observe(run: RunningAttempt, now: Micros): Observation {
    const progress = run.progress.current;
    const seen = this.#observations.get(run) ?? {
      progress: null,
      activeAt: run.attempt.startedAt,
      cancelledAt: null,
      isCancelLogged: false,
    };
    this.#observations.set(run, seen);

    if (seen.progress !== progress) {
      seen.progress = progress;
      seen.activeAt = now;
    }
    seen.activeAt = Math.max(seen.activeAt, run.steppedAt ?? 0);
    if (run.wasAborted('cancelled')) {
      seen.cancelledAt ??= now;
    }

    return seen;
  }
}

type Definition = Pick<Attempt, 'name' | 'version'>;

interface AbandonedHandlersParts {
  readonly concurrency: number;
  readonly problems: Pick<Problems, 'report' | 'clear'>;
  readonly logger: Logger;
  /** Called when the jobs of a definition (job name + version) may be claimed again. */
  readonly wake: () => void;
}

/**
 * Counts the handlers that are still running after the executor abandoned them, `abortGrace` after their timeout. Each
 * keeps its memory and sockets, so no jobs are claimed for a definition that reaches `#limit` (at least 100) until half
 * of them have ended. Other definitions keep running.
 */
export class AbandonedHandlers {
  readonly #parts: AbandonedHandlersParts;
  readonly #limit: number;
  readonly #counts = new Map<string, number>();
  readonly #suspended = new Set<string>();

  constructor(parts: AbandonedHandlersParts) {
    this.#parts = parts;
    this.#limit = Math.max(100, 10 * parts.concurrency);
  }

  withoutSuspended<T extends Definition>(all: readonly T[]): readonly T[] {
    return this.#suspended.size === 0 ? all : all.filter(each => !this.#suspended.has(labelOf(each)));
  }

  /** @param handler settles when the handler ends, which may be never */
  add(attempt: Attempt, handler: Promise<unknown>): void {
    const label = labelOf(attempt);
    const remove = () => this.#remove(label);
    handler.then(remove, remove);

    if (this.#count(label, 1) >= this.#limit && !this.#suspended.has(label)) {
      this.#suspended.add(label);
      this.#report();
      const { name, version } = attempt;
      this.#parts.logger.error(
        { event: 'definition_suspended', name, version, abandoned: this.#limit },
        'too many abandoned handlers of a definition are still running; this executor claims no more of its jobs until half have ended',
      );
    }
  }

  #remove(label: string): void {
    if (this.#count(label, -1) <= this.#limit / 2 && this.#suspended.delete(label)) {
      this.#report();
      this.#parts.wake();
    }
  }

  #count(label: string, change: number): number {
    const count = (this.#counts.get(label) ?? 0) + change;
    this.#counts.set(label, count);

    return count;
  }

  #report(): void {
    if (this.#suspended.size === 0) {
      return this.#parts.problems.clear('definition_suspended');
    }

    this.#parts.problems.report(
      'definition_suspended',
      `It claims no jobs of ${[...this.#suspended].join(', ')} because ${this.#limit} handlers ignored their timeout and have not ended. ` +
        'Pass `job.signal` to the call that hangs, and restart the process.',
    );
  }
}

function labelOf({ name, version }: Definition): string {
  return `${name}@${version}`;
}
