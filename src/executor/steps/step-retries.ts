import { classify, retryFor } from '../../core/attempts/settlement.ts';
import type { StepOptions } from '../../core/attempts/step-methods.ts';
import type { Micros } from '../../core/basics/clock.ts';
import { errorText, loggableError } from '../../core/basics/error-text.ts';
import { isJobsError } from '../../core/basics/errors.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import { cutToBytes, shortened, storable } from '../../core/basics/text.ts';
import { attemptFields } from '../../core/events/events.ts';
import { checkedInteger } from '../../core/job/option-checks.ts';
import { resolveRetryPolicy, type ResolvedRetryPolicy } from '../../core/job/retry-policy.ts';
import { failureIn, type StepFailure } from '../../core/job/step-failures.ts';
import { listedName, permanentStepError, type Checkpoint } from '../../core/job/steps.ts';
import { openStep } from './checkpoints.ts';
import { Suspension } from './step-sequence.ts';
import type { AttemptParts } from './step-transactions.ts';

interface StepPolicy {
  readonly maxAttempts: number;
  readonly backoff: ResolvedRetryPolicy;
}

/** The errors of a job's 1,000 steps must fit into its 8 MB of values. */
const maxTextBytes = 4096;
const maxMessageLength = 1000;

/** Mistakes in the handler and the end of the attempt. Compensating for them would undo a healthy workflow. */
const attemptErrors = ['STEP', 'ATTEMPT_ABORTED', 'ATTEMPT_SETTLED'];

/**
 * Implements a step's own `maxAttempts`. Each failure is stored and suspends the job, even the last: the handler then
 * catches it in a new attempt, whose entities have none of the failed step's changes.
 */
export class StepRetries {
  readonly #parts: AttemptParts;
  readonly #jobPolicy: ResolvedRetryPolicy | false;
  #notBefore: Micros = 0;

  constructor(parts: AttemptParts, jobPolicy: ResolvedRetryPolicy | false) {
    this.#parts = parts;
    this.#jobPolicy = jobPolicy;
  }

  /** The end of the longest backoff that has begun in this attempt. */
  get notBefore(): Micros {
    return this.#notBefore;
  }

  /** @throws InvalidOptionError */
  policyOf(options: StepOptions | undefined): StepPolicy | null {
    if (options === undefined) {
      return null;
    }

    const { maxAttempts, retry } = checkKnown(options, ['maxAttempts', 'retry']);
    const own = retry === undefined ? undefined : checkKnown(retry, ['base', 'factor', 'cap', 'jitter'], 'retry.');
    const backoff = (own === undefined && this.#jobPolicy) || (resolveRetryPolicy(own) as ResolvedRetryPolicy);

    return { maxAttempts: checkedInteger('maxAttempts', maxAttempts, 1, 1000), backoff };
  }

  /**
   * Stores a failure of the step's callback.
   *
   * @param value the JSON that the callback has returned without a commit, which a cancel job may need
   * @throws the error, if it is the attempt's and not the step's
   */
  async failed(
    name: string,
    stored: Checkpoint | undefined,
    policy: StepPolicy,
    error: unknown,
    value = failureIn(stored)?.returned,
  ): Promise<Suspension> {
    const { run, sequence, checkpoints, clock, random, logger, environment, lazy } = this.#parts;
    const asked = classify(error, clock.now());
    const isOfAttempt = isJobsError(error) && attemptErrors.includes(error.code);
    const isAborted = run.signal.aborted || sequence.isPropagated(error) || environment.hasOpenTransaction(lazy.em);
    if (
      sequence.permanentError ||
      isAborted ||
      isOfAttempt ||
      asked.kind === 'snoozed' ||
      asked.kind === 'result_invalid'
    ) {
      throw error;
    }

    const used = attemptsUsedBy(stored) + 1;
    const retry =
      used >= policy.maxAttempts || asked.kind === 'permanent'
        ? { at: null, error }
        : retryFor(error, policy.backoff, used, { now: clock.now(), random: random() });
    const deadline = retry.at;
    const isFinal = deadline === null;
    // A cancel job still needs the value of an interrupted attempt. A step that is `done` has none unless it succeeded.
    const returned = isFinal ? undefined : value;
    const step: Checkpoint = {
      ...openStep(name, 'step'),
      isFailure: true,
      startedAt: sequence.enclosing?.startedAt,
      state: isFinal ? 'done' : 'open',
      value: JSON.stringify({
        ...describe(retry.at === null ? retry.error : error, used),
        returned,
        ...(asked.kind === 'permanent' && { freesKey: asked.freesKey }),
      }),
      total: (stored?.total ?? 0) + 1,
      deadline,
    };
    if (!(await checkpoints.write(step))) throw await checkpoints.refusalOf(step);
    if (deadline === null) sequence.finalFailures.add(step, sequence.enclosing!.observers);
    else this.#notBefore = Math.max(this.#notBefore, deadline);

    logger.warn(
      {
        event: 'step_failed',
        ...attemptFields(run.attempt),
        step: name,
        failures: used,
        isFinal,
        error: loggableError(error),
      },
      isFinal
        ? 'a step has failed for good; its handler can catch the error'
        : 'a step has failed, and will be retried',
    );
    return sequence.suspend(new Suspension(deadline ?? run.attempt.scheduledFor, 'interruption'));
  }

  /**
   * Counts a failed commit as one of the step's attempts. After the last, the job fails: the callback has had its
   * effect, so it must neither run again nor be compensated for as a failure.
   */
  async commitFailed(
    name: string,
    policy: StepPolicy | null,
    error: unknown,
    value: string | undefined,
  ): Promise<Suspension> {
    if (policy === null) throw error;

    // The commit may have succeeded, and only its response was lost. The retry then skips the step.
    const stored = await this.#parts.checkpoints.read(name);
    if (stored?.state === 'done') throw error;

    const used = attemptsUsedBy(stored) + 1;
    if (used < policy.maxAttempts && classify(error, this.#parts.clock.now()).kind === 'transient') {
      const suspension = await this.failed(name, stored, policy, error, value);
      this.#parts.checkpoints.interrupted?.warnOfRollback(name);
      return suspension;
    }

    throw permanentStepError(
      name,
      `The step "${listedName(name)}" ran, but its entity changes could not be committed, and it has no attempts left. ` +
        'Retrying the job runs it again. To retry only the write, move it into a `job.transactionalStep()`.',
      { cause: error },
    );
  }
}

function attemptsUsedBy(stored: Checkpoint | undefined): number {
  return failureIn(stored)?.used ?? 0;
}

function describe(error: unknown, used: number): StepFailure {
  const text = cutToBytes(errorText(error), maxTextBytes);
  const { name, message, code } = Object(error) as Record<string, unknown>;
  const short = (value: string) => storable(shortened(value, maxMessageLength));

  return {
    name: typeof name === 'string' ? short(name) : 'Error',
    message: short(typeof message === 'string' ? message : text),
    ...(typeof code === 'string' ? { code: short(code) } : typeof code === 'number' && { code }),
    text,
    used,
  };
}
