import { microsOfMs, type Clock } from '../../core/basics/clock.ts';
import { AmbientTransactionError, AttemptSettledError, InvalidOptionError } from '../../core/basics/errors.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import type { LazyEm } from '../../core/contracts/executor-environment.ts';
import { KeyInProgressError } from '../../core/basics/handler-errors.ts';
import type { IdempotencyStore } from '../../core/contracts/idempotency-store.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { FromJson } from '../../core/basics/from-json.ts';
import { resolveOnce, waitForKeyMs, type OnceOptions } from '../../core/attempts/once-options.ts';
import { prepareValue, storedValue } from '../../core/job/stored-value.ts';
import type { CompleteEnvironment } from '../../core/contracts/executor-contract.ts';
import { attemptFields, eventAttempt } from '../../core/events/events.ts';
import { retryUntilAborted } from '../../core/loops/waiting.ts';
import type { RunningAttempt } from './running-attempt.ts';

export interface OnceParts<Em> {
  readonly idempotency: IdempotencyStore;
  readonly environment: CompleteEnvironment<Em>;
  readonly clock: Clock;
  readonly events: Pick<EventStream, 'emit'>;
  readonly logger: Logger;
}

/** Implements `job.once()` for one attempt: claims an idempotency key, runs the side effect and stores its result. */
export class Once<Em> {
  readonly #run: RunningAttempt;
  readonly #lazy: LazyEm<Em>;
  readonly #parts: OnceParts<Em>;
  readonly #runningKeys = new Set<string>();

  constructor(run: RunningAttempt, lazy: LazyEm<Em>, parts: OnceParts<Em>) {
    this.#run = run;
    this.#lazy = lazy;
    this.#parts = parts;
  }

  /** @throws as a rejection, the errors documented on `RunningJob.once` */
  once<T>(key: string, options: OnceOptions, work: () => Promise<T>): Promise<FromJson<T>> {
    const result = this.#begin(key, options, work);
    // A handler that doesn't await it must not end the process with an unhandled rejection.
    result.catch(() => {});

    return result;
  }

  async #begin<T>(key: string, options: OnceOptions, work: () => Promise<T>): Promise<FromJson<T>> {
    const limits = resolveOnce(key, options, work);
    this.#check();
    this.#refuseTransaction();
    if (this.#runningKeys.has(key)) {
      throw new InvalidOptionError('key', "differ from the keys of this attempt's running `job.once()` calls", key);
    }

    this.#runningKeys.add(key);
    try {
      return storedValue<T>(await this.#valueOf(key, limits, work), key);
    } finally {
      this.#runningKeys.delete(key);
    }
  }

  /**
   * Returns the key's stored result, running `work` if there is none. Claims the key again if the claim was lost before
   * the result was stored, but never runs `work` twice.
   */
  async #valueOf(
    key: string,
    { ttlMs, claimTtlMs }: ReturnType<typeof resolveOnce>,
    work: () => unknown,
  ): Promise<string | null> {
    const { idempotency } = this.#parts;
    let done: { readonly value: string | null } | null = null;

    for (;;) {
      const claim = await this.#claim(key, claimTtlMs);
      if (claim.answer === 'completed') {
        return claim.value;
      }

      done ??= await this.#work(key, work);
      const { value } = done;
      const write = () => idempotency.completeKey(this.#run.ref, key, value, this.#timeAfter(ttlMs));
      if ((await this.#complete(key, write)) === 'completed') {
        return value;
      }
    }
  }

  async #claim(key: string, claimTtlMs: number) {
    this.#check();
    const { attempt } = this.#run;
    const claim = await this.#parts.idempotency.claimKey(this.#run.ref, key, this.#timeAfter(claimTtlMs));

    switch (claim.answer) {
      case 'claimed':
      case 'completed':
        return claim;
      case 'in_progress':
        throw new KeyInProgressError({ scope: attempt.scope, id: attempt.id }, key, waitForKeyMs(attempt.attempt));
      case 'lost':
        this.#parts.events.emit({ event: 'attempt_lost', ...eventAttempt(attempt) });
        throw this.#run.abort('lost');
    }
  }

  async #work(key: string, work: () => unknown): Promise<{ readonly value: string | null }> {
    try {
      const returned = await work();
      const value = returned === undefined ? null : prepareValue(returned, 'effect').text;
      this.#warnIfCutShort(key);
      return { value };
    } catch (error) {
      await this.#release(key);
      throw error;
    }
  }

  /** The result is stored anyway, because repeating work that was complete could charge twice. */
  #warnIfCutShort(key: string): void {
    if (this.#run.isSignalUsed && this.#run.signal.aborted && !this.#isGone) {
      this.#parts.logger.warn(
        { event: 'once_cut_short', ...attemptFields(this.#run.attempt), key },
        'the callback of `job.once()` returned after `job.signal` had fired; its work counts as done, although it may ' +
          'be incomplete; if the callback stops early, end it with `job.signal.throwIfAborted()`',
      );
    }
  }

  /** Retries for as long as the attempt may run, because the side effect is repeated if its result isn't stored. */
  #complete(key: string, complete: () => Promise<'completed' | 'lost'>): Promise<'completed' | 'lost'> {
    let hasFailed = false;

    return retryUntilAborted(async () => {
      if (this.#isGone) {
        return 'lost';
      }

      try {
        return await complete();
      } catch (error) {
        if (!hasFailed) {
          hasFailed = true;
          const fields = { event: 'once_failed', ...attemptFields(this.#run.attempt), key, error };
          this.#parts.logger.error(fields, 'could not store the result of `job.once()`; retrying');
        }
        throw error;
      }
    }, this.#run.signal);
  }

  /** Best effort, to unblock other jobs early: they can take over the key anyway once this attempt has ended. */
  async #release(key: string): Promise<void> {
    if (this.#isGone) {
      return;
    }

    try {
      await this.#parts.idempotency.releaseKey(this.#run.ref, key);
    } catch (error) {
      const fields = { event: 'once_release_failed', ...attemptFields(this.#run.attempt), key, error };
      this.#parts.logger.warn(
        fields,
        'could not release a `job.once()` key; other jobs with this key wait until this attempt ends',
      );
    }
  }

  /**
   * Throws inside the handler's own transaction or that of `job.transactional()`: it may hold the only connection, and
   * `job.once()` needs one of its own.
   */
  #refuseTransaction(): void {
    const advice = 'Call it before the transaction.';
    if (this.#run.isCompleting) {
      throw new AmbientTransactionError('job.once()', advice);
    }
    this.#parts.environment.refuseTransaction(this.#lazy.em, 'job.once()', advice);
  }

  /** Throws if the attempt has lost its job or has ended, so that no query is sent for it. */
  #check(): void {
    if (this.#run.wasAborted('lost')) {
      throw this.#run.abort('lost');
    }
    if (this.#run.isOver) {
      const { scope, id, attempt } = this.#run.attempt;
      const why = this.#run.isAbandoned ? 'was abandoned after its timeout' : 'was settled';
      throw new AttemptSettledError({ scope, id }, attempt, '`once()`', why);
    }
  }

  get #isGone(): boolean {
    return this.#run.isOver || this.#run.wasAborted('lost');
  }

  #timeAfter(ms: number): number {
    return this.#parts.clock.now() + microsOfMs(ms);
  }
}
