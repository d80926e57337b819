import { microsOfMs, type Micros } from '../../core/basics/clock.ts';
import { ResultInvalidError } from '../../core/basics/handler-errors.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import type { CheckpointWriter } from '../../core/contracts/step-environment.ts';
import type { StepStore } from '../../core/contracts/step-store.ts';
import { attemptFields, eventAttempt } from '../../core/events/events.ts';
import { cancelJobOptionsOf } from '../../core/job/cancel-job.ts';
import type { ResolvedRetryPolicy } from '../../core/job/retry-policy.ts';
import { listedName, StepError, type Checkpoint, type StepKind, type StoredStep } from '../../core/job/steps.ts';
import { retryUntilAborted } from '../../core/loops/waiting.ts';
import { InterruptedSteps, withoutInterruptions } from './interrupted-steps.ts';
import { NewestCheckpoints } from './newest-checkpoints.ts';
import { otherKindError, type StepHistory } from './step-history.ts';
import type { StepParts, SteppedAttempt } from './step-parts.ts';

type CheckpointParts = Pick<StepParts, 'store' | 'environment' | 'clock' | 'events' | 'logger' | 'replay'>;

/** Reads and writes the steps of one attempt, and counts its progress. */
export class Checkpoints implements CheckpointWriter {
  readonly newest: NewestCheckpoints;
  /** Null without `onCancel`. */
  readonly interrupted: InterruptedSteps | null;
  readonly #run: SteppedAttempt;
  readonly #history: StepHistory;
  readonly #budget: RetryBudget;
  readonly #parts: CheckpointParts;

  constructor(run: SteppedAttempt, history: StepHistory, budget: RetryBudget, parts: CheckpointParts) {
    this.newest = new NewestCheckpoints(run.ref);
    const hasOnCancel = cancelJobOptionsOf(history.definition) !== undefined;
    this.interrupted = hasOnCancel ? new InterruptedSteps(run, parts.logger) : null;
    this.#run = run;
    this.#history = history;
    this.#budget = budget;
    this.#parts = parts;
  }

  async load(): Promise<void> {
    const stored = await this.persistently(steps => steps.history(this.#run.ref));
    // An interrupted step's value is kept in case this attempt is interrupted too.
    stored.forEach(step => this.#history.record(step));

    const progress = withoutInterruptions(stored);
    this.#history.load(progress);
    this.#budget.load(progress);
  }

  async read(name: string): Promise<Checkpoint | undefined> {
    const [step] = await this.persistently(steps => steps.history(this.#run.ref, name));
    return step;
  }

  async write(step: Checkpoint, from: Checkpoint['state'] = 'open'): Promise<boolean> {
    this.#history.reserve(step);
    // Reopening a step builds on no other.
    const after = from === 'done' ? [] : this.newest.all;
    const answer = await this.persistently(steps => steps.checkpoint(this.#run.ref, step, from, after));
    if (answer === false) {
      return false;
    }

    this.interrupted?.remove(step.name);
    // The notification of the cancel may come too late to keep the next step from beginning.
    if (answer === 'cancel_requested') {
      this.#run.abort('cancelled');
    }
    if (step.state === 'done') {
      this.newest.written(step, after);
      await this.persistently(steps => this.#renew(steps));
      this.progressed(step);
    }
    await this.#parts.environment.keepWrites();
    return true;
  }

  /**
   * Discards a signal's value. Each try reads first, because a valid signal may arrive after a write whose response was lost.
   *
   * @returns the step as it is stored now
   */
  async discardSignal(signal: Checkpoint): Promise<Checkpoint> {
    const open = { ...signal, state: 'open', value: null, total: 0 } as const;
    const current = await this.persistently(async steps => {
      const [stored] = await steps.history(this.#run.ref, signal.name);
      if (stored && (stored.state !== 'sent' || stored.value !== signal.value)) return stored;

      return (await steps.checkpoint(this.#run.ref, open, 'sent')) !== false && open;
    });
    if (current === false) {
      throw await this.refusalOf(signal);
    }

    this.#history.reserve(current);
    this.#history.record(current);
    return current;
  }

  async writeIn(steps: StepStore, step: Checkpoint, after = this.newest.all): Promise<boolean> {
    this.#history.reserve(step);
    const isWritten = (await steps.checkpoint(this.#run.ref, step, 'open', after)) !== false;
    if (isWritten) {
      this.newest.written(step, after);
      await this.#renew(steps);
    }

    return isWritten;
  }

  progressed(step: Checkpoint): void {
    const { name, kind, state, isFailure } = step;
    const { clock, events } = this.#parts;
    const now = clock.now();
    this.newest.committed(step);
    this.interrupted?.remove(name);
    this.#budget.renewed(now);
    this.#run.stepped(now);
    this.#parts.replay?.progressed();

    if (state === 'done' && !isFailure && events.isHeard) {
      events.emit({ event: 'step_done', ...eventAttempt(this.#run.attempt), step: name, kind });
    }
  }

  async refusalOf({ name, kind }: Checkpoint): Promise<Error> {
    const [status] = await this.persistently(() => this.#parts.store.status([this.#run.ref]));
    if (status === 'cancel_requested') {
      return this.#run.abort('cancelled');
    }
    if (status !== 'active') {
      return this.#lose();
    }

    const loss = await this.persistently(() => this.newest.findLoss(this.#parts.store));
    if (loss !== undefined) {
      return loss;
    }

    const stored = await this.read(name);
    return stored !== undefined && stored.kind !== kind
      ? otherKindError(name, stored.kind, kind)
      : new StepError(
          name,
          `The stored step "${listedName(name)}" changed during this attempt. The next attempt reads it again.`,
        );
  }

  async persistently<T>(call: (steps: StepStore) => Promise<T>): Promise<T> {
    const { store, environment, logger } = this.#parts;
    if (environment.isInTransaction) {
      return call(store.steps);
    }

    let hasFailed = false;
    const answer = await retryUntilAborted(async () => {
      if (this.#run.isOver || this.#run.wasAborted('lost')) {
        throw this.#run.lose();
      }

      try {
        return await call(store.steps);
      } catch (error) {
        // No retry can store a value that the database refuses.
        if (error instanceof ResultInvalidError) return error;
        if (!hasFailed) {
          hasFailed = true;
          const fields = { event: 'checkpoint_failed', ...attemptFields(this.#run.attempt), error };
          logger.error(fields, "could not read or store a job's steps; retrying");
        }
        throw error;
      }
    }, this.#run.signal);
    if (answer instanceof ResultInvalidError) throw answer;

    return answer;
  }

  async #renew(steps: StepStore): Promise<void> {
    if (this.#budget.needsRenewal) {
      await steps.renew(this.#run.ref, this.#budget.retryUntilAfter(this.#parts.clock.now()));
    }
  }

  #lose(): Error {
    if (!this.#run.isOver && !this.#run.wasAborted('lost')) {
      this.#parts.events.emit({ event: 'attempt_lost', ...eventAttempt(this.#run.attempt) });
    }
    return this.#run.lose();
  }
}

/** A step that has begun and has no value yet. */
export function openStep(name: string, kind: StepKind): Checkpoint {
  return { name, kind, state: 'open', value: null, deadline: null, total: 0, batchId: null };
}

/** The attempts, backoff and retry lifetime of a job with steps, which begin again whenever it makes progress. */
export class RetryBudget {
  readonly #lifetimeMs: number | null;
  #attempt: Attempt;
  #needsRenewal: boolean;

  constructor(attempt: Attempt, policy: ResolvedRetryPolicy | false) {
    const { attemptLimit, failureCount, retryUntil } = attempt;
    this.#attempt = attempt;
    this.#lifetimeMs = policy === false ? null : policy.lifetimeMs;
    this.#needsRenewal = attemptLimit !== renewedLimit(attempt) || failureCount > 0 || retryUntil !== null;
  }

  /** The attempt with its current budget, from which its settlement is decided. */
  get attempt(): Attempt {
    return this.#attempt;
  }

  /** Whether the job's row has yet to be renewed. That is done once per attempt, and only if something was spent. */
  get needsRenewal(): boolean {
    return this.#needsRenewal;
  }

  /** The row doesn't show the lifetime that later steps of an earlier attempt gained. Waiting spends none of it. */
  load(history: readonly StoredStep[]): void {
    const times = history.map(({ state, deadline, updatedAt }) => {
      if (state === 'sent' && deadline === null) return 0;
      return state === 'open' ? (deadline ?? updatedAt) : updatedAt;
    });

    this.#attempt = { ...this.#attempt, retryUntil: this.retryUntilAfter(Math.max(0, ...times)) };
  }

  /** Call when a step, page or wait is stored, and the job's row is renewed. */
  renewed(now: Micros): void {
    const attemptLimit = renewedLimit(this.#attempt);
    this.#attempt = { ...this.#attempt, attemptLimit, failureCount: 0, retryUntil: this.retryUntilAfter(now) };
    this.#needsRenewal = false;
  }

  retryUntilAfter(progress: Micros): Micros | null {
    const { retryUntil } = this.#attempt;
    // `resurrect()` removes a job's lifetime for good.
    return retryUntil === null ? null : Math.max(retryUntil, progress + microsOfMs(this.#lifetimeMs ?? 0));
  }
}

function renewedLimit({ attempt, maxAttempts }: Attempt): number {
  return attempt + maxAttempts - 1;
}
