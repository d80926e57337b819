import { failureForRefusedResult, resultIn } from '../../core/attempts/settlement.ts';
import { dateOf, msBetween, type Micros } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { logIn } from '../../core/contracts/attempt-logs.ts';
import type { Attempt, Settlement } from '../../core/contracts/attempt.ts';
import { isExpiry } from '../../core/contracts/expiry.ts';
import type { JobStore, SettleAnswer } from '../../core/contracts/job-store.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import { attemptFields, eventAttempt, type JobsEvent } from '../../core/events/events.ts';
import { errorKind, type Problems } from '../../core/events/problems.ts';
import type { JobState } from '../../core/job/states.ts';
import { withPriority } from '../../core/loops/connection-priority.ts';
import { Backoff, nextTurn, WakeUp } from '../../core/loops/waiting.ts';

/** The minimum interval between batches under load, unless a batch is full. */
const groupEveryMs = 5;
const firstDelayMs = 100;
const longestDelayMs = 30_000;
/** Kept short, because there is no notification when the transaction that locks a job ends. */
const longestLockedDelayMs = 1000;
/** After this many failed writes of one outcome (over a second of backoff), `health()` reports `settle_failed`. */
const persistentFailures = 5;

interface Entry extends Ended {
  settlement: Settlement;
  /** Created on the first retry. */
  backOff?: Backoff;
  /** Whether the delay in storing this outcome was logged. */
  isTold?: boolean;
  /** Set while a retry is pending. */
  timer?: NodeJS.Timeout;
}

/**
 * Stores outcomes in batches. When idle, it writes immediately; under load, it batches the outcomes that arrive within
 * 5 ms or while a write is in flight. If a batch fails, its outcomes are retried individually, then with backoff, so
 * that one bad outcome doesn't block the others.
 */
export class Settler {
  readonly #store: Pick<JobStore, 'settle'>;
  readonly #events: EventStream;
  readonly #logger: Logger;
  readonly #onSettled: (ended: Ended, answer: SettleAnswer) => void;
  readonly #problems: Pick<Problems, 'report' | 'clear'> | undefined;
  /**
   * The outcomes that fail persistently. Others may be written meanwhile, so one success doesn't clear `settle_failed`
   * from the executor's health report.
   */
  readonly #stuck = new Set<Entry>();
  readonly #settled = new WakeUp();
  /** All outcomes that aren't stored yet, by their attempt's fencing token. */
  readonly #entries = new Map<string, Entry>();
  /** The outcomes for the next batch. */
  readonly #due: Entry[] = [];
  readonly #full = new WakeUp();
  readonly #closing = new AbortController();
  #sending: Promise<void> | null = null;
  /** In-flight writes of single outcomes whose job was locked. */
  readonly #singleWrites = new Set<Promise<void>>();
  /** Whether the last write failed. Further failures aren't logged until one works. */
  #isFailing = false;
  #isAbandoned = false;

  /** @param onSettled called when an outcome no longer needs to be written */
  constructor(
    store: Pick<JobStore, 'settle'>,
    events: EventStream,
    logger: Logger,
    onSettled: (ended: Ended, answer: SettleAnswer) => void,
    problems?: Pick<Problems, 'report' | 'clear'>,
  ) {
    this.#problems = problems;
    this.#store = store;
    this.#events = events;
    this.#logger = logger;
    this.#onSettled = onSettled;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** The attempts whose outcomes aren't stored yet. */
  get attempts(): Attempt[] {
    return [...this.#entries.values()].map(({ attempt }) => attempt);
  }

  has(token: string): boolean {
    return this.#entries.has(token);
  }

  settle(ended: Ended): void {
    const entry: Entry = { ...ended };
    this.#entries.set(ended.settlement.token, entry);
    this.#send(entry);
  }

  /**
   * Retries the outcomes that are in backoff now, as when the database is reachable again and the executor's lease may
   * be about to expire.
   */
  sendPostponed(): void {
    for (const entry of this.#entries.values()) {
      if (entry.timer !== undefined) {
        this.#send(entry);
      }
    }
  }

  /**
   * Waits until all outcomes are stored or `budget` is aborted. The remaining ones get a last try and are then given
   * up: their jobs stay running in the database until they are recovered.
   *
   * @returns how many were given up
   */
  async close(budget: AbortSignal): Promise<number> {
    this.#closing.abort();
    this.sendPostponed();
    while (this.#entries.size > 0 && !budget.aborted) {
      this.#settled.clear();
      await this.#settled.wait(null, budget);
    }
    this.sendPostponed();
    await Promise.all([this.#sending, ...this.#singleWrites]);

    return this.#giveUp();
  }

  /** Unrefs the retry timers, so that pending outcomes don't keep the process alive. */
  abandon(): void {
    this.#isAbandoned = true;
    this.#entries.forEach(({ timer }) => timer?.unref());
  }

  #send(entry: Entry): void {
    clearTimeout(entry.timer);
    entry.timer = undefined;
    this.#due.push(entry);
    if (this.#due.length >= maxGroup) {
      this.#full.notify();
    }
    this.#sending ??= this.#sendAll();
  }

  async #sendAll(): Promise<void> {
    // Batch the attempts that end in the same event loop iteration.
    await nextTurn();
    while (this.#due.length > 0) {
      const group = this.#due.splice(0, groupSize(this.#due));
      this.#full.clear();
      const isTime = this.#due.length < maxGroup ? this.#full.wait(groupEveryMs, this.#closing.signal) : null;

      await this.#sendGroup(group);
      // A full batch doesn't yield: it would wait for the handlers of a whole claim while the database is idle.
      if (this.#due.length < maxGroup) {
        await nextTurn();
      }
      await isTime;
    }
    this.#sending = null;
  }

  async #sendGroup(group: readonly Entry[]): Promise<void> {
    try {
      if (group.some(({ confirm }) => confirm)) await withPriority(() => confirmAll(group));
      // Behind a backlog in the pool, a shutdown would give up the outcomes of jobs that have finished.
      const answers = await withPriority(() => this.#store.settle(group.map(({ settlement }) => settlement)));
      answers.forEach((answer, index) => this.#answered(group[index]!, answer));
    } catch (error) {
      await this.#refused(group, error);
    }
  }

  async #refused(group: readonly Entry[], error: unknown): Promise<void> {
    if (group.length === 1) {
      const entry = group[0]!;
      const failure = failureForRefusedResult(entry.settlement, error, entry.isOrdered);
      return failure === null
        ? this.#postpone(entry, error)
        : this.#send(Object.assign(entry, { settlement: failure }));
    }

    // One outcome may fail permanently, so write them individually.
    for (const entry of group) {
      await this.#sendGroup([entry]);
    }
  }

  #answered(entry: Entry, answer: SettleAnswer): void {
    if (answer.answer === 'locked') {
      return this.#waitForLock(entry);
    }

    this.#entries.delete(entry.settlement.token);
    this.#isFailing = false;
    if (this.#stuck.delete(entry) && this.#stuck.size === 0) {
      this.#problems?.clear('settle_failed');
    }
    this.#report(entry, answer);

    this.#settled.notify();
    this.#onSettled(entry, answer);
  }

  #report(entry: Entry, answer: SettleAnswer): void {
    if (answer.answer !== 'settled') {
      const event = answer.answer === 'lost' ? 'attempt_lost' : 'attempt_missing';
      return this.#events.emit({ event, ...eventAttempt(entry.attempt) });
    }
    if (entry.isTold) {
      const fields = { event: 'settle_recovered', ...attemptFields(entry.settlement) };
      this.#logger.info(fields, 'stored a job outcome that had been delayed');
    }
    if (isExpiry(entry.settlement)) {
      return;
    }
    // Emitted even without a listener, because the event stream logs a job's first failure from this event.
    if (this.#events.hears(answer.state) || entry.settlement.outcome === 'rescheduled') {
      this.#events.emit(settledEvent(entry, answer.state));
    }
  }

  #waitForLock(entry: Entry): void {
    const delayMs = nextDelayMs(entry);
    if (delayMs > longestLockedDelayMs && !entry.isTold) {
      entry.isTold = true;
      const fields = { event: 'settle_locked', ...attemptFields(entry.settlement) };
      this.#logger.warn(
        fields,
        'a job is locked by an open transaction; its outcome will be stored when that transaction ends',
      );
    }

    this.#after(Math.min(delayMs, longestLockedDelayMs), entry, () => this.#sendAlone(entry));
  }

  /**
   * Writes a locked job's outcome on its own: the store waits briefly for the lock, which would delay a whole batch.
   */
  #sendAlone(entry: Entry): void {
    entry.timer = undefined;
    const sent = this.#sendGroup([entry]).finally(() => this.#singleWrites.delete(sent));
    this.#singleWrites.add(sent);
  }

  #postpone(entry: Entry, error: unknown): void {
    if (!this.#isFailing && !entry.isTold) {
      entry.isTold = true;
      const fields = { event: 'settle_failed', ...attemptFields(entry.settlement), error };
      this.#logger.error(
        fields,
        'could not store a job outcome; retrying, without logging other outcomes that fail meanwhile',
      );
    }

    this.#isFailing = true;
    this.#after(nextDelayMs(entry), entry, () => this.#send(entry));
    if (entry.backOff!.failures >= persistentFailures) {
      this.#stuck.add(entry);
      const message = `Job outcomes can't be written (${errorKind(error)}). See the executor's log.`;
      this.#problems?.report('settle_failed', message);
    }
  }

  #after(delayMs: number, entry: Entry, send: () => void): void {
    entry.timer = setTimeout(send, delayMs);
    if (this.#isAbandoned) {
      entry.timer.unref();
    }
  }

  #giveUp(): number {
    for (const { settlement, timer } of this.#entries.values()) {
      clearTimeout(timer);
      this.#logger.error(
        { event: 'settle_given_up', ...attemptFields(settlement), outcome: settlement.outcome },
        'could not store a job outcome before shutdown; the job stays running until it is recovered',
      );
    }

    return this.#entries.size;
  }
}

/** Waits for all reads even if one fails, so that none changes its entry during the next write. */
async function confirmAll(group: readonly Entry[]): Promise<void> {
  const confirmations = group.map(async entry => {
    if (entry.confirm) entry.settlement = await entry.confirm(entry.settlement);
  });

  await Promise.allSettled(confirmations);
  await Promise.all(confirmations);
}

function nextDelayMs(entry: Entry): number {
  entry.backOff ??= new Backoff(firstDelayMs, longestDelayMs);
  return entry.backOff.next();
}

/**
 * The maximum number of outcomes waiting to be stored. At the limit, no more jobs start, because a crash would lose
 * these outcomes. The limit scales with the concurrency.
 */
export function maxPendingOutcomes(concurrency: number): number {
  return Math.min(Math.max(200, 2 * concurrency), 2000);
}

/** The maximum number of job outcomes per write. With batches of 100, each job costs 20% more. */
const maxGroup = 500;
/** Bounds the size of a statement: 500 results of 1 MB would exceed the limits of V8's strings and of `jsonb`. */
const maxResultCharacters = 4_000_000;

/** How many of the due outcomes to store with the next write. At least one, because no result exceeds the limit. */
export function groupSize(due: readonly Ended[]): number {
  const most = Math.min(due.length, maxGroup);

  for (let size = 0, characters = 0; size < most; size++) {
    const { settlement } = due[size]!;
    characters += (resultIn(settlement)?.length ?? 0) + (logIn(settlement.progress)?.length ?? 0);
    if (characters > maxResultCharacters) {
      return size;
    }
  }

  return most;
}

/** An attempt that has ended and whose settlement (the outcome to record) is yet to be stored. */
export interface Ended {
  readonly attempt: Attempt;
  readonly settlement: Settlement;
  readonly endedAt: Micros;
  readonly isOrdered?: boolean;
  /**
   * Returns the settlement to write. It is called before each try, because a failover may lie between two. Its read
   * precedes the write, so it misses a failover between them that causes no error. Only `job.transactional()` checks
   * the checkpoints in the outcome's own transaction.
   */
  readonly confirm?: ((settlement: Settlement) => Promise<Settlement>) | null;
}

export function emitStarted(events: EventStream, attempt: Attempt, executorId: string): void {
  if (events.isHeard) {
    events.emit({ event: 'attempt_started', ...eventAttempt(attempt), executorId, waitMs: waitMsOf(attempt) });
  }
}

export function settledEvent({ attempt, settlement, endedAt }: Ended, state: JobState): JobsEvent<'attempt_settled'> {
  return {
    event: 'attempt_settled',
    ...eventAttempt(attempt),
    outcome: settlement.outcome,
    state,
    failureReason: 'failureReason' in settlement ? settlement.failureReason : null,
    error: 'error' in settlement ? settlement.error : null,
    // If a cancel was committed first, the job has no next run.
    nextRunAt: 'nextRunAt' in settlement && state === 'queued' ? dateOf(settlement.nextRunAt) : null,
    trace: attempt.trace,
    waitMs: waitMsOf(attempt),
    runMs: msBetween(attempt.startedAt, endedAt),
  };
}

export function logUndecided(logger: Logger, attempt: Attempt, error: unknown): void {
  logger.error(
    { event: 'attempt_undecided', ...attemptFields(attempt), error },
    'could not determine the outcome of an attempt; the job stays running',
  );
}

function waitMsOf({ scheduledFor, startedAt }: Attempt): number {
  return msBetween(scheduledFor, startedAt);
}
