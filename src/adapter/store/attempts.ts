import { readExecutorMetadata } from '../sql/executors.ts';
import { recoveryUnder } from '../../core/rules/executor-metadata.ts';
import { resultIn } from '../../core/attempts/settlement.ts';
import type { Micros } from '../../core/basics/clock.ts';
import { ResultInvalidError } from '../../core/basics/handler-errors.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { isRefusal, type AttemptRef, type Settlement } from '../../core/contracts/attempt.ts';
import { isExpiry } from '../../core/contracts/expiry.ts';
import type {
  AttemptStatus,
  ProgressAnswer,
  ProgressReport,
  RecoverAnswer,
  JobStore,
  Recovery,
  ReleaseAnswer,
  SettleAnswer,
} from '../../core/contracts/job-store.ts';
import type { Keep } from '../../core/job/option-checks.ts';
import type { JobState } from '../../core/job/states.ts';
import { attemptStatus, stateSettledBefore, whyNotEnded, type AttemptFate } from '../../core/rules/attempt-status.ts';
import {
  isOwner,
  noAttemptsLeftError,
  progress,
  recover,
  release,
  settle,
} from '../../core/transitions/executor-transitions.ts';
import type { JobRecord, Transition } from '../../core/transitions/transition.ts';
import { replaceLog } from '../sql/attempt-logs.ts';
import { attemptStatuses, type StatusRow } from '../sql/attempts.ts';
import { isDataException, isRowRejected, withoutData } from '../sql/database-errors.ts';
import { attemptKey, attemptRefKey, attemptRowKey, hashedKey } from '../sql/job-row.ts';
import type { Continuations } from './continuations.ts';
import type { StoreDeps } from './store-deps.ts';
import { applyTransitions, isWritten, writtenRows, type Decision, type FailureJobs } from './transitions.ts';

type RecoveredRef = Parameters<JobStore['recover']>[0][number];

type AttemptTransition<A, R> = (job: JobRecord, attempt: A, now: Micros) => Transition<R>;

function hasTokenOf(tokens: readonly string[]): (attempt: AttemptRef) => boolean {
  const known = new Set(tokens);
  return ({ token }) => known.has(token);
}

const succeeded: SettleAnswer = Object.freeze({ answer: 'settled', state: 'succeeded' });

/**
 * Stores the progress and outcomes (settlements) of running attempts, and releases or recovers their jobs. Each write
 * requires that the job still has the attempt's fencing token.
 */
export class AttemptWriter {
  readonly #deps: StoreDeps;
  readonly #continuations: Continuations;
  readonly #failureJobs: FailureJobs;

  constructor(deps: StoreDeps, continuations: Continuations, failureJobs: FailureJobs) {
    this.#deps = deps;
    this.#continuations = continuations;
    this.#failureJobs = failureJobs;
  }

  async progress(reports: readonly ProgressReport[]): Promise<ProgressAnswer[]> {
    return inDistinctBatches(reports, async once => {
      const decisions = await this.#applyFenced(once, progressWithStatus).catch(throwWithoutData);
      const written = new Map(decisions.filter(isWritten).map(({ item, result }) => [item, result]));
      const statuses = await this.status(once.filter(report => !written.has(report)));

      return once.map(report => ({ status: written.get(report) ?? statuses.shift()!, written: written.has(report) }));
    });
  }

  async replaceLog(attempt: AttemptRef, log: string): Promise<boolean> {
    const { session } = this.#deps;
    return (await session.write(replaceLog(session.tables, attempt, log)).catch(throwWithoutData)).length > 0;
  }

  async status(attempts: readonly AttemptRef[]): Promise<AttemptStatus[]> {
    const statusOf = await this.#readStatuses(attempts);
    return attempts.map(attempt => attemptStatus(attempt, statusOf(attempt)));
  }

  /** @param commits whether the transaction of a single settlement may commit in its round trip */
  settle(settlements: readonly Settlement[], commits = false): Promise<SettleAnswer[]> {
    const { held, afterCommit } = this.#deps;
    if (afterCommit === undefined || settlements.length === 1) {
      return this.#settle(settlements, commits);
    }

    // If a shared transaction is rolled back, its attempts still succeed alone, and need their `keep` and limit keys.
    const restore = held.save(settlements);
    afterCommit(() => held.remove(settlements));
    return this.#settle(settlements).finally(restore);
  }

  async #settle(settlements: readonly Settlement[], commits = false): Promise<SettleAnswer[]> {
    try {
      const settled = await this.#settleSuccesses(settlements, commits);
      if (settled.length < settlements.length) {
        return await this.#settleRest(settlements, settled);
      }

      this.#forgetEnded(settlements);
      return settlements.map(() => succeeded);
    } catch (error) {
      if (!this.#deps.session.isTransaction) {
        this.#deps.held.doubt(settlements);
      }
      throw settleError(settlements, error);
    }
  }

  /** @param settled the tokens that the fast path has settled */
  async #settleRest(settlements: readonly Settlement[], settled: readonly string[]): Promise<SettleAnswer[]> {
    const isSettled = hasTokenOf(settled);
    const answers = await this.#settleByKey(settlements.filter(settlement => !isSettled(settlement)));
    // Remove these attempts from `held` only now: after an error the whole batch is retried, and for a job deleted on
    // success that in-memory record is the only evidence that it was settled.
    this.#forgetEnded(settlements.filter(isSettled));

    return settlements.map(settlement => (isSettled(settlement) ? succeeded : answers.shift()!));
  }

  /**
   * Fast path: writes the successes of attempts that this process has started by row id, without reading the jobs.
   *
   * @returns the tokens of the settled attempts
   */
  async #settleSuccesses(settlements: readonly Settlement[], commits: boolean): Promise<readonly string[]> {
    let settled: readonly string[] = [];
    for (const attempts of this.#deps.held.successesAmong(settlements)) {
      const now = this.#deps.clock.now();
      const { tokens, parents, dedupeHashes } = await this.#deps.dialect.settleSuccesses(
        this.#deps.session,
        commits ? { ...attempts, commits } : attempts,
        now,
      );
      // The transaction may have committed, so these calls only record work for afterwards.
      settled = settled.concat(tokens);
      if (dedupeHashes.length > 0) {
        await this.#continuations.afterRelease(dedupeHashes);
      }
      if (parents.length > 0) {
        const awaited = settlements.filter(hasTokenOf(parents));
        await this.#continuations.afterFinish(awaited.map(parent => ({ ...attemptKey(parent), state: 'succeeded' })));
      }
    }

    return settled;
  }

  async #settleByKey(settlements: readonly Settlement[]): Promise<SettleAnswer[]> {
    return inDistinctBatches(settlements, async once => {
      const decisions = await this.#end(once, settle);
      await this.#deleteUnkept(decisions);
      // An expiry or refusal returns its start to a rate limit, and executors that wait for a rate ignore `room`.
      if (once.some(each => (isExpiry(each) || isRefusal(each)) && this.#deps.held.hasLimitKey(each))) {
        this.#deps.hints.send({ kind: 'due' });
      }

      // Throw after the other settlements (outcomes) are written, but before their attempts are removed from `held`:
      // the caller sends them again.
      const refused = decisions.find(({ result }) => result === 'no_attempts_left');
      if (refused !== undefined) {
        throw noAttemptsLeftError(refused.item);
      }

      const answers = await this.#answersFor(once, decisions, (settlement, fate) =>
        this.#wasSettledWithoutTrace(settlement, fate)
          ? 'succeeded'
          : (stateSettledBefore(settlement, fate) ?? { answer: whyNotEnded(settlement, fate) }),
      );

      return answers.map(answer =>
        typeof answer === 'string' ? { answer: 'settled', state: answer as JobState } : answer,
      );
    });
  }

  /** Deletes succeeded jobs with `keep: 'nothing'`. If the process dies first, they are pruned like other jobs. */
  async #deleteUnkept(decisions: ReadonlyArray<Decision<Settlement, unknown>>): Promise<void> {
    const keys = decisions
      .filter(({ item, result }) => result === 'succeeded' && this.#rowsToKeep(item) === 'nothing')
      .map(({ item }) => hashedKey(item));
    if (keys.length > 0) {
      await this.#deps.dialect.deleteFinished(this.#deps.session, {
        of: 'keys',
        keys,
        states: ['succeeded'],
        ignoresSteps: true,
      });
    }
  }

  /**
   * Whether an earlier settlement succeeded and, because of the job's `keep` option, left no job row or no attempt row
   * to prove it. Only assumed if that settlement's outcome is unknown: if a database failover has lost this attempt's
   * start and another first attempt has finished the job, the rows look the same.
   */
  #wasSettledWithoutTrace(settlement: Settlement, { attempt, job }: AttemptFate): boolean {
    const keep = this.#rowsToKeep(settlement);
    const isLeft = keep === 'nothing' ? job === null : job?.state === 'succeeded' && job.attemptCount === 1;
    return keep !== 'everything' && attempt === null && isLeft && this.#deps.held.isInDoubt(settlement);
  }

  #rowsToKeep(settlement: Settlement): Keep {
    return settlement.outcome === 'succeeded' && settlement.resultRef === null && resultIn(settlement) === null
      ? this.#deps.held.rowsToKeep(settlement)
      : 'everything';
  }

  /**
   * Gives claimed jobs back. Waits for row locks without a timeout, because a job that is left `running` would later be
   * treated as interrupted.
   */
  async release(attempts: readonly AttemptRef[]): Promise<ReleaseAnswer[]> {
    return inDistinctBatches(attempts, async once => {
      const decisions = await this.#end(once, (job, _, now) => release(job, now), 'wait');
      return this.#answersFor(once, decisions, whyNotEnded);
    });
  }

  async recover(attempts: readonly AttemptRef[], how: Recovery): Promise<RecoverAnswer[]> {
    // An open transaction can't continue after an error.
    return this.#deps.session.isTransaction
      ? this.#recover(attempts, how)
      : withRefusedSkipped(attempts, some => this.#recover(some, how), this.#deps.logger);
  }

  async #recover(attempts: readonly RecoveredRef[], how: Recovery): Promise<RecoverAnswer[]> {
    const { session } = this.#deps;
    const recoveries = new Map<string | undefined, ReturnType<typeof recoveryUnder>>();
    for (const id of new Set(attempts.flatMap(({ executorId }) => executorId ?? []))) {
      const [executor] = await session.read(readExecutorMetadata(session.tables, id));
      recoveries.set(id, recoveryUnder(executor?.metadata, how));
    }

    return inDistinctBatches(attempts, async once => {
      const decisions = await this.#end(once, (job, { executorId }, now) =>
        recover(job, recoveries.get(executorId)?.(job) ?? how, now),
      );
      // Notify all executors: no `room` notification announces the capacity that a dead process's jobs free.
      if (writtenRows(decisions).some(({ state }) => state === 'queued')) {
        this.#deps.hints.send({ kind: 'due' });
      }
      return this.#answersFor(once, decisions, whyNotEnded);
    });
  }

  /** Applies a transition that ends attempts, and queues or cancels the jobs that depend on those that finished. */
  async #end<A extends AttemptRef, R>(
    attempts: readonly A[],
    transition: AttemptTransition<A, R>,
    onConflict?: 'wait',
  ): Promise<ReadonlyArray<Decision<A, R | null>>> {
    const began = this.#deps.clock.now();
    const decisions = await this.#applyFenced(attempts, transition, onConflict);
    await this.#continuations.afterChange(this.#continuations.afterWait(writtenRows(decisions), began));

    return decisions;
  }

  /** Applies a transition to each attempt's job. The result is null if the job no longer has the attempt's token. */
  async #applyFenced<A extends AttemptRef, R>(
    attempts: readonly A[],
    transition: AttemptTransition<A, R>,
    onConflict: 'wait briefly' | 'wait' = 'wait briefly',
  ): Promise<ReadonlyArray<Decision<A, R | null>>> {
    const deps = { session: this.#deps.session, dialect: this.#deps.dialect, clock: this.#deps.clock };
    const { decisions } = await applyTransitions<A, R | null>(deps, attempts, {
      decide: (job, { now }, attempt) => (isOwner(job, attempt) ? transition(job, attempt, now) : { result: null }),
      onConflict,
      isFrequent: true,
      failureJobs: this.#failureJobs,
    });

    return decisions;
  }

  /** The transition's result for attempts that were ended. For the rest, `whyNot` explains their stored status. */
  async #answersFor<A extends AttemptRef, R, Reason>(
    attempts: readonly A[],
    decisions: ReadonlyArray<Decision<A, R | null>>,
    whyNot: (attempt: A, fate: AttemptFate) => Reason,
  ): Promise<Array<R | Reason>> {
    const results = new Map(decisions.filter(isWritten).map(({ item, result }) => [item, result]));
    const statusOf = await this.#readStatuses(attempts.filter(attempt => !results.has(attempt)));

    const answers = attempts.map(attempt => results.get(attempt) ?? whyNot(attempt, statusOf(attempt)));
    this.#forgetEnded(attempts.filter(attempt => attemptStatus(attempt, statusOf(attempt)) === 'ended'));
    return answers;
  }

  #forgetEnded(attempts: readonly AttemptRef[]): void {
    if (this.#deps.held.remove(attempts)) {
      this.#deps.hints.send({ kind: 'room' });
    }
  }

  async #readStatuses(attempts: readonly AttemptRef[]): Promise<(attempt: AttemptRef) => AttemptFate> {
    return statusByAttempt(
      attempts.length === 0 ? [] : await this.#deps.session.read(attemptStatuses(this.#deps.session.tables, attempts)),
    );
  }
}

/** A report with a log is written despite a cancel request, so a write doesn't imply `active`. */
function progressWithStatus(job: JobRecord, report: ProgressReport): Transition<AttemptStatus> {
  return { ...progress(job, report), result: job.cancelRequestedAt === null ? 'active' : 'cancel_requested' };
}

/** A database error may quote its statement, and with it the unmasked lines of a log. */
function throwWithoutData(error: unknown): never {
  throw withoutData(error);
}

const unknown: AttemptFate = { attempt: null, job: null };

/** Builds a lookup of each attempt's status and its job's status from the rows of `attemptStatuses`. */
function statusByAttempt(rows: readonly StatusRow[]): (attempt: AttemptRef) => AttemptFate {
  const fates = new Map(rows.map(row => [attemptRowKey(row), toAttemptFate(row)]));
  return attempt => fates.get(attemptRefKey(attempt)) ?? unknown;
}

function toAttemptFate(row: StatusRow): AttemptFate {
  return {
    attempt:
      row.attempt_state === null
        ? null
        : {
            state: row.attempt_state,
            resultRef: row.result_ref,
            failureReason: row.failure_reason,
            error: row.error,
          },
    job:
      row.job_state === null
        ? null
        : {
            state: row.job_state,
            token: row.owner,
            attemptCount: Number(row.attempt_count),
            failureReason: row.job_reason,
            isCancelRequested: row.cancel_requested_at !== null,
          },
  };
}

/**
 * Calls `run` with batches that contain each attempt only once, and returns the results in input order. Duplicates go
 * into a later call, because a statement that saw an attempt twice might write one outcome to the job row and the other
 * to the attempt row.
 */
async function inDistinctBatches<A extends AttemptRef, R>(
  attempts: readonly A[],
  run: (once: readonly A[]) => Promise<readonly R[]>,
): Promise<R[]> {
  if (attempts.length === 0) {
    return [];
  }

  const isRepeated = repetitions(attempts);
  const once = [...(await run(attempts.filter((_, index) => !isRepeated[index])))];
  const again = await inDistinctBatches(
    attempts.filter((_, index) => isRepeated[index]),
    run,
  );

  return isRepeated.map(isRepeated => (isRepeated ? again : once).shift()!);
}

function repetitions(attempts: readonly AttemptRef[]): boolean[] {
  const seen = new Set<string>();

  return attempts.map(({ scope, id, attempt, token }) => {
    const sizeBefore = seen.size;
    return seen.add(`${token}/${attempt}/${id}/${scope}`).size === sizeBefore;
  });
}

const maxLoggedJobs = 10;

/** The error to throw for settlements that couldn't be written. A retry can't store a result that is a bad value. */
function settleError(settlements: readonly Settlement[], error: unknown): unknown {
  const cause = withoutData(error);

  return settlements.length === 1 && resultIn(settlements[0]!) !== null && isDataException(cause)
    ? new ResultInvalidError(`The database can't store the result: ${(cause as Error).message}`, { cause })
    : cause;
}

/**
 * Recovers attempts together or, if a constraint or trigger refuses a row such as a failure job, one by one. A refused
 * job stays running and counts as locked, so that it blocks neither the other jobs nor the start of an executor.
 */
async function withRefusedSkipped(
  attempts: readonly AttemptRef[],
  recover: (attempts: readonly AttemptRef[]) => Promise<RecoverAnswer[]>,
  logger: Logger,
): Promise<RecoverAnswer[]> {
  let error: unknown;
  const unlessRefused = (some: readonly AttemptRef[]) =>
    recover(some).catch((thrown: unknown) => {
      error = withoutData(thrown);
      if (!isRowRejected(error) && !isDataException(error)) throw error;
      return null;
    });

  const together = await unlessRefused(attempts);
  if (together !== null) {
    return together;
  }

  const answers: RecoverAnswer[] = [];
  const refused: AttemptRef[] = [];
  for (const attempt of attempts) {
    const alone = await unlessRefused([attempt]);
    answers.push(alone?.[0] ?? 'locked');
    if (alone === null) refused.push(attempt);
  }

  if (refused.length > 0) {
    const jobs = refused.slice(0, maxLoggedJobs).map(({ scope, id }) => ({ scope, id }));
    logger.error(
      { event: 'recover_refused', count: refused.length, jobs, error },
      'the database refused to recover jobs or to insert their failure jobs; they stay running and are tried again',
    );
  }
  return answers;
}
