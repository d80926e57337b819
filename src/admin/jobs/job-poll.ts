import { msBetween, uptime, type Clock, type Micros } from '../../core/basics/clock.ts';
import { keyText } from '../../core/basics/job-key.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { slicesOf } from '../../core/basics/slices.ts';
import type { JobVersion, PolledJobs } from '../../core/contracts/polled-jobs.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { runDetached } from '../../core/loops/async-context.ts';
import type { RunningParts } from '../../core/loops/running-parts.ts';
import { realDelay, unlessAborted } from '../../core/loops/waiting.ts';

/** The key under which `Jobs` and `MemoryJobs` keep their poll. Registered, because the ESM and CommonJS builds share it. */
export const jobPoll: unique symbol = Symbol.for('mikro-orm-jobs.jobPoll');

export const pollIntervalMs = 500;
const keysPerStatement = 500;
const shortestReadTimeoutMs = 10_000;
const warnEveryMs = 60_000;

export interface PollTimers extends Clock {
  /** Resolves after `ms`, and rejects on abort. */
  delay(ms: number, signal: AbortSignal): Promise<void>;
}

/** The callers that wait for the same read. */
interface Round {
  readonly members: Set<{ readonly seen: JobSnapshot | null }>;
  /** Aborted when the last member leaves, so that no timer keeps the process alive. */
  readonly deserted: AbortController;
  /** The current snapshot for each one that a member has seen. */
  readonly current: Promise<ReadonlyMap<JobSnapshot | null, JobSnapshot>>;
}

/**
 * Reads the jobs of all `watch()` and `wait()` calls together. Callers with the same pause join one round, so the number
 * of reads doesn't depend on when they began. It holds nothing for a caller that isn't waiting for a round.
 */
export class JobPoll {
  readonly jobs: PolledJobs;
  /** The default is unaffected by an application's fake timers, under which `wait()` must still return. */
  timers: PollTimers = { ...uptime, delay: (ms, signal) => realDelay(ms, undefined, { signal }) };
  readonly running: RunningParts;
  readonly #logger: Logger;
  readonly #detached: <T>(work: () => T) => T;
  /** The rounds whose pause hasn't ended, by its length. */
  readonly #open = new Map<number, Round>();
  #warnedAt: Micros = -Infinity;

  constructor(
    jobs: PolledJobs,
    running: RunningParts,
    logger: Logger,
    detached: <T>(work: () => T) => T = runDetached,
  ) {
    this.jobs = jobs;
    this.running = running;
    this.#logger = logger;
    this.#detached = detached;
  }

  /**
   * Pauses for at most `pauseMs`, and returns the current snapshot of a job that the caller has read before.
   *
   * @returns undefined on abort, or if the caller must read the job itself. A round runs outside the caller's async
   *   context, so a job that it doesn't find may still exist for the caller's tenant.
   */
  async next(seen: JobSnapshot | null, pauseMs: number, signal: AbortSignal): Promise<JobSnapshot | undefined> {
    const round = this.#open.get(pauseMs) ?? this.#detached(() => this.#openRound(pauseMs));
    const member = { seen };
    round.members.add(member);

    try {
      return (await unlessAborted(round.current, signal))?.get(seen);
    } finally {
      round.members.delete(member);
      if (round.members.size === 0) {
        if (this.#open.get(pauseMs) === round) this.#open.delete(pauseMs);
        round.deserted.abort();
      }
    }
  }

  /** Reads one job in the caller's async context. Returns undefined if it is gone, or on abort. */
  async readAlone(seen: JobSnapshot, signal: AbortSignal): Promise<JobSnapshot | undefined> {
    const found = await this.#supervised(() => this.jobs.snapshots([seen]), signal);
    return found?.find(job => isSameJob(job, seen));
  }

  #openRound(pauseMs: number): Round {
    const deserted = new AbortController();
    const current = this.timers.delay(pauseMs, deserted.signal).then(async () => {
      if (this.#open.get(pauseMs) === round) this.#open.delete(pauseMs);
      const seen = [...round.members].flatMap(member => member.seen ?? []);
      return new Map(await this.#supervised(ended => readCurrent(this.jobs, seen, ended), deserted.signal));
    });
    const round: Round = { members: new Set(), deserted, current };
    this.#open.set(pauseMs, round);

    return round;
  }

  /** Gives up on a read that hangs, and logs failures. Returns undefined on abort. */
  async #supervised<T>(read: (ended: AbortSignal) => Promise<T>, signal: AbortSignal): Promise<T | undefined> {
    if (signal.aborted) {
      return undefined;
    }

    // A read that times out still holds its connection. Each gets a third of the retry period, so that at most three
    // connections are held by the time the watches fail.
    const ms = Math.max(Math.ceil(this.jobs.retryForMs / 3), shortestReadTimeoutMs);
    const ended = new AbortController();
    const late = this.timers.delay(ms, ended.signal).then(() => {
      throw new Error(`The database did not answer a read of watched jobs within ${ms} ms.`);
    });

    try {
      return await unlessAborted(Promise.race([read(ended.signal), late]), signal);
    } catch (error) {
      this.#warn(error);
      throw error;
    } finally {
      ended.abort();
    }
  }

  #warn(error: unknown): void {
    if (!this.jobs.isClosed() && msBetween(this.#warnedAt, this.timers.now()) >= warnEveryMs) {
      this.#warnedAt = this.timers.now();
      this.#logger.warn({ event: 'watch_failed', error }, 'could not read the jobs of `watch()` or `wait()`');
    }
  }
}

/** Pairs each snapshot with the job's current one, and leaves out the jobs that it doesn't find. */
async function readCurrent(jobs: PolledJobs, seen: readonly JobSnapshot[], ended: AbortSignal) {
  if (!(await jobs.canShareStatements())) {
    return [];
  }

  const versions = await readEach(seen, keys => jobs.versions(keys), ended);
  const changed = versions.filter(([job, version]) => hasChanged(version, job)).map(([job]) => job);
  const unchanged = versions.filter(([job, version]) => !hasChanged(version, job)).map(([job]) => [job, job] as const);

  return [...unchanged, ...(await readEach(changed, keys => jobs.snapshots(keys), ended))];
}

/** Reads a job once for all its watchers, with one statement at a time. */
async function readEach<Found extends JobVersion>(
  seen: readonly JobSnapshot[],
  read: (keys: readonly JobSnapshot[]) => Promise<readonly Found[]>,
  ended: AbortSignal,
): Promise<Array<readonly [JobSnapshot, Found]>> {
  const distinct = new Map(seen.map(job => [keyText(job), job]));
  const found = new Map<string, Found>();
  for (const keys of slicesOf([...distinct.values()], keysPerStatement)) {
    ended.throwIfAborted();
    (await read(keys)).forEach(job => found.set(keyText(job), job));
  }

  return seen.flatMap(job => {
    const current = found.get(keyText(job));
    return current !== undefined && isSameJob(current, job) ? [[job, current] as const] : [];
  });
}

/** An id can be used again after a purge, and in the tables of another tenant. */
function isSameJob(current: JobVersion, seen: JobVersion): boolean {
  return current.createdAt.getTime() === seen.createdAt.getTime();
}

/** An operator's own `update` may change the state without raising the revision. */
export function hasChanged(current: JobVersion, seen: JobVersion): boolean {
  return current.revision !== seen.revision || current.state !== seen.state;
}
