import { microsOfMs, type Micros } from '../../core/basics/clock.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import type { ResolvedRetryPolicy } from '../../core/job/retry-policy.ts';
import type { StoredStep } from '../../core/job/steps.ts';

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
