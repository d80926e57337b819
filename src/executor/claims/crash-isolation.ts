import { microsOfMs, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import type { ClaimAnswer, ClaimRequest } from '../../core/contracts/job-store.ts';
import type { Suspicion } from '../../core/contracts/claims.ts';
import { interruptionsOf, isAtMost, suspicionOf, type CrashHistory } from '../../core/rules/claim-rules.ts';
import { eventAttempt } from '../../core/events/events.ts';
import type { Problems } from '../../core/events/problems.ts';
import { settlesWithin } from '../../core/loops/waiting.ts';

/**
 * How long suspects (jobs that were running during a crash) wait for other handlers to end. Also a job's probation
 * after its second crash: the time for which it runs before the next such job may start.
 */
const isolationMs = 5000;
/**
 * Each further crash multiplies the probation, until it exceeds the time the culprit needs to kill the process. A
 * culprit that outlives its probation can cost other suspects further attempts, but never their last.
 */
const probationFactor = 4;
/** Deployments also count as interruptions. Without a limit, often interrupted jobs would run serially forever. */
const longestProbationMs = 80_000;
/**
 * The poll delay while suspects are held back. They stay due, so the store's `nextDueAt` can't say when to poll again.
 */
const retryMs = 500;
const reportAfterMs = 60_000;

interface CrashIsolationParts {
  readonly claim: (request: ClaimRequest) => Promise<ClaimAnswer>;
  readonly release: (attempts: readonly Attempt[]) => Promise<unknown>;
  /** Whether the executor has attempts that a crash would interrupt. */
  readonly isBusy: () => boolean;
  /** Called when a suspect that was held back may be claimable. */
  readonly wake: () => void;
  readonly problems: Pick<Problems, 'report' | 'clear'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface RunningSuspect {
  readonly owner: CrashIsolation;
  readonly suspicion: Suspicion;
  readonly isOnProbation: () => boolean;
}

/**
 * Running suspects, by their attempt's fencing token. Shared by all executors of the process, because a crash ends them
 * all.
 */
const suspects = new Map<string, RunningSuspect>();
/** In-flight claims of this process. They may hold suspects that they are about to release. */
const undecided = new Set<Promise<unknown>>();

/**
 * Isolates suspects from each other, so that a job that kills its process doesn't use up the attempts of the others.
 * Jobs that didn't crash are never delayed.
 *
 * - After one crash, jobs with a spare attempt run together immediately: most crashes aren't caused by a job.
 * - After another, they start one at a time, each when the previous one has ended or survived its probation.
 * - On its last attempt, a job never runs concurrently with another suspect.
 *
 * A suspect waits in the queue, never in the executor, because a crash costs a claimed job an attempt.
 */
export class CrashIsolation {
  readonly #parts: CrashIsolationParts;
  /** When due suspects were first seen. */
  #foundAt: Micros | null = null;
  /**
   * Whether the next due job is probably a suspect, in which case a batch claim would return all jobs but one to the
   * queue.
   */
  #isSuspectNext = false;
  #skippingSince: Micros | null = null;

  constructor(parts: CrashIsolationParts) {
    this.#parts = parts;
  }

  /** Claims the jobs that may begin now. */
  async claim(request: ClaimRequest): Promise<ClaimAnswer> {
    const deciding = this.#claim(request);
    undecided.add(deciding);
    let answer: ClaimAnswer;
    try {
      answer = await deciding;
    } finally {
      undecided.delete(deciding);
    }

    if (undecided.size > 0 && answer.attempts.some(({ isAfterCrash }) => isAfterCrash)) {
      await settlesWithin(Promise.allSettled(undecided), isolationMs);
    }
    return answer;
  }

  /** Call when an attempt's outcome is stored or given up. Until then, a crash would still cost the attempt. */
  ended({ token }: Pick<Attempt, 'token'>): void {
    if (suspects.delete(token)) {
      this.#parts.wake();
    }
  }

  close(): void {
    suspects.forEach(({ owner }, token) => owner === this && suspects.delete(token));
  }

  async #claim(request: ClaimRequest): Promise<ClaimAnswer> {
    const maxSuspicion = this.#maxSuspicion(this.#parts.isBusy());
    const isProbe = this.#isSuspectNext && request.lanes === undefined && !isAtMost(maxSuspicion, 'crashed_once');
    const limited = isProbe ? { ...request, limit: 1 } : request;
    const answer = await this.#parts.claim(maxSuspicion === 'last_start' ? limited : { ...limited, maxSuspicion });

    if (isProbe) {
      this.#isSuspectNext = false;
    }
    const attempts = answer.attempts.some(({ isAfterCrash }) => isAfterCrash)
      ? await this.#admit(answer.attempts)
      : answer.attempts;

    if (maxSuspicion === 'last_start' && attempts.length === answer.attempts.length) {
      this.#noteSkipping(false);
      if (attempts.length === 0 && request.lanes === undefined) {
        this.#foundAt = null;
      }
      return answer;
    }
    return attempts.length === 0 && request.lanes === undefined ? this.#afterSkipping(answer) : { ...answer, attempts };
  }

  #maxSuspicion(isBusy: boolean): Suspicion {
    if (suspects.size === 0 && this.#foundAt === null) {
      return 'last_start';
    }

    const running = [...suspects.values()];
    if (running.some(({ suspicion }) => suspicion === 'last_start')) {
      return 'none';
    }

    // A running job may itself be about to kill the process for the first time.
    const waitsForOthers = isBusy && this.#foundAt !== null && this.#isWithin(this.#foundAt, isolationMs);
    if (waitsForOthers || running.some(suspect => suspect.isOnProbation())) {
      return 'crashed_once';
    }

    return running.length > 0 ? 'crashed_again' : 'last_start';
  }

  /** Returns the attempts that may begin. Releases the rest first, as a handler may kill the process immediately. */
  async #admit(claimed: readonly Attempt[]): Promise<Attempt[]> {
    const together = claimed.filter(attempt => !runsApart(attempt));
    const apart = claimed.filter(runsApart);
    if (apart.length > 0) {
      this.#foundAt ??= this.#parts.clock.now();
      this.#isSuspectNext = true;
    }

    const admitted = new Set<Attempt>();
    const isBesideLastStart = this.#maxSuspicion(false) === 'none';
    for (const attempt of together.filter(({ isAfterCrash }) => !isAfterCrash || !isBesideLastStart)) {
      admitted.add(this.#register(attempt));
    }
    const max = this.#maxSuspicion(admitted.size > 0 || this.#parts.isBusy());
    const next = apart.find(attempt => isAtMost(suspicionOf(historyOf(attempt)), max));
    if (next !== undefined) {
      admitted.add(this.#register(next));
    }

    try {
      await this.#parts.release(claimed.filter(attempt => !admitted.has(attempt)));
    } catch (error) {
      admitted.forEach(({ token }) => suspects.delete(token));
      throw error;
    }

    if (next !== undefined) {
      this.#logSuspect(next);
    }
    return claimed.filter(attempt => admitted.has(attempt));
  }

  #register(attempt: Attempt): Attempt {
    const history = historyOf(attempt);
    const suspicion = suspicionOf(history);
    const since = this.#parts.clock.now();
    const grownMs = isolationMs * probationFactor ** (interruptionsOf(history) - 2);
    const probationMs = suspicion === 'crashed_again' ? Math.min(grownMs, longestProbationMs) : 0;

    if (suspicion !== 'none') {
      suspects.set(attempt.token, { owner: this, suspicion, isOnProbation: () => this.#isWithin(since, probationMs) });
    }
    return attempt;
  }

  #logSuspect(attempt: Attempt): void {
    this.#parts.logger.warn(
      { event: 'crash_suspect_started', ...eventAttempt(attempt), interruptions: interruptionsOf(historyOf(attempt)) },
      'a job whose process died during its previous attempt starts apart from other such jobs; if the process dies again, suspect this job',
    );
  }

  #afterSkipping(answer: ClaimAnswer): ClaimAnswer {
    const now = this.#parts.clock.now();
    const isSkipping = answer.nextDueAt !== null && answer.nextDueAt <= now;
    this.#noteSkipping(isSkipping);

    return { ...answer, attempts: [], nextDueAt: isSkipping ? now + microsOfMs(retryMs) : answer.nextDueAt };
  }

  #noteSkipping(isSkipping: boolean): void {
    const { clock, problems } = this.#parts;
    this.#skippingSince = isSkipping ? (this.#skippingSince ?? clock.now()) : null;

    if (this.#skippingSince === null || this.#isWithin(this.#skippingSince, reportAfterMs)) {
      return problems.clear('crash_suspects_waiting');
    }
    problems.report(
      'crash_suspects_waiting',
      'Jobs that were interrupted by a crash have waited for over a minute, because they run one at a time in each process. ' +
        'The log names the running one in `crash_suspect_started`.',
    );
  }

  /**
   * Whether less than `ms` has passed since `since`. False after the clock was set back, which would otherwise prolong
   * the wait.
   */
  #isWithin(since: Micros, ms: number): boolean {
    const elapsed = this.#parts.clock.now() - since;
    return elapsed >= 0 && elapsed < ms * 1000;
  }
}

function runsApart(attempt: Attempt): boolean {
  return !isAtMost(suspicionOf(historyOf(attempt)), 'crashed_once');
}

function historyOf({ isAfterCrash = false, attempt, attemptLimit, maxAttempts, failureCount }: Attempt): CrashHistory {
  return { isAfterCrash, attemptCount: attempt - 1, attemptLimit, maxAttempts, failureCount };
}
