import { microsOfMs, type Clock } from '../../core/basics/clock.ts';
import { AmbientTransactionError, AttemptSettledError, InvalidOptionError } from '../../core/basics/errors.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import type { CallbackChanges, ChangeWatch, LazyEm } from '../../core/contracts/executor-environment.ts';
import { KeyInProgressError, permanentRefusal, type PermanentError } from '../../core/basics/handler-errors.ts';
import type { IdempotencyStore } from '../../core/contracts/idempotency-store.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { FromJson } from '../../core/basics/from-json.ts';
import { resolveOnce, waitForKeyMs, type OnceOptions } from '../../core/attempts/once-options.ts';
import { refuseMissingInName } from '../../core/job/missing-id.ts';
import { returnedText, storedValue } from '../../core/job/stored-value.ts';
import type { CompleteEnvironment } from '../../core/contracts/executor-contract.ts';
import { attemptFields, eventAttempt } from '../../core/events/events.ts';
import { AsyncVariable } from '../../core/loops/async-context.ts';
import { retryUntilAborted, sleep } from '../../core/loops/waiting.ts';
import type { AttemptSteps } from '../steps/attempt-steps.ts';
import type { OnceCalls, RunningAttempt } from './running-attempt.ts';

export interface OnceParts<Em> {
  readonly idempotency: IdempotencyStore;
  readonly environment: CompleteEnvironment<Em>;
  readonly clock: Clock;
  readonly events: Pick<EventStream, 'emit'>;
  readonly logger: Logger;
}

type Limits = ReturnType<typeof resolveOnce>;
type Failure = NonNullable<ReturnType<OnceCalls['outcomeInstead']>>;

/** The wait for running calls is limited, because a callback may be awaiting a suspended step, which never settles. */
const maxWaitMs = 60_000;

const callbackOf = new AsyncVariable<OnceCalls>();

/** Implements `job.once()` for one attempt: claims an idempotency key, runs the side effect and stores its result. */
export class Once<Em> implements OnceCalls {
  readonly #run: RunningAttempt;
  readonly #lazy: LazyEm<Em>;
  readonly #steps: AttemptSteps | null;
  readonly #parts: OnceParts<Em>;
  /** The ends of the running calls, by key. */
  readonly #running = new Map<string, Promise<void>>();
  /** The changes that could not commit with their result. They are lost until a flush or their step writes them. */
  readonly #uncommitted: Array<{ readonly entity: string; readonly isStored: () => boolean }> = [];
  /** The keys whose callback has begun, and whose result isn't stored yet. */
  readonly #unstored = new Set<string>();
  /** Aborted when a callback calls a step. */
  readonly #stepped = new AbortController();
  #failure: Failure | undefined;

  constructor(run: RunningAttempt, lazy: LazyEm<Em>, steps: AttemptSteps | null, parts: OnceParts<Em>) {
    this.#steps = steps;
    this.#run = run;
    this.#lazy = lazy;
    this.#parts = parts;
  }

  /** @throws as a rejection, the errors documented on `RunningJob.once` */
  once<T>(key: string, options: OnceOptions, work: () => Promise<T>): Promise<FromJson<T>> {
    // As with a step, the code after it must not run in a suspended attempt, which would ignore its error.
    const isInner = callbackOf.get() === this || this.#steps?.isInStep;
    const unlessSuspended = () => (!isInner && this.#steps?.isSuspended ? new Promise<never>(() => {}) : undefined);
    const result = unlessSuspended() ?? this.#begin(key, options, work).finally(unlessSuspended);
    // A handler that doesn't await it must not end the process with an unhandled rejection.
    result.catch(() => {});

    return result;
  }

  throwUnlessDone(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
    if (this.#running.size > 0) throw this.#fail({ kind: 'threw', error: unawaitedError() });
  }

  stepCalled(): void {
    if (callbackOf.get() === this) this.#stepped.abort();
  }

  async untilIdle(): Promise<void> {
    await sleep(maxWaitMs, this.#stepped.signal, wake => void Promise.allSettled(this.#running.values()).then(wake));
  }

  outcomeInstead(failure: { readonly error: unknown } | undefined): Failure | undefined {
    if (failure === undefined && this.#running.size > 0) this.#failure ??= { kind: 'threw', error: unawaitedError() };

    const lost = this.#uncommitted.find(({ isStored }) => !isStored());
    return this.#failure ?? (lost && failure && { kind: 'threw', error: mixedError(lost.entity, failure.error) });
  }

  outcomeInsteadOfRetry(error: unknown): Failure | undefined {
    return this.#unstored.size > 0 && !this.#stepped.signal.aborted
      ? { kind: 'held', reason: 'handler_error', error: unfinishedError(error) }
      : undefined;
  }

  async #begin<T>(key: string, options: OnceOptions, work: () => Promise<T>): Promise<FromJson<T>> {
    const isStored = this.#steps?.onceCalled();
    const limits = resolveOnce(key, options, work);
    this.#check();
    this.#refuseTransaction();
    const data = () => [this.#run.attempt.payload, ...(this.#steps?.values ?? [])];
    refuseMissingInName('The key of `job.once()`', key, data, this.#parts.environment.keylessIn(this.#lazy.em));
    if (this.#running.has(key)) {
      throw new InvalidOptionError('key', "differ from the keys of this attempt's running `job.once()` calls", key);
    }

    const ended = Promise.withResolvers<void>();
    this.#running.set(key, ended.promise);
    const watch = this.#parts.environment.watchCallback(this.#lazy.em);
    const onMixed = ({ entity, isWritten }: CallbackChanges) =>
      void this.#uncommitted.push({ entity, isStored: () => isWritten!() || isStored?.() === true });

    try {
      return storedValue<T>(await this.#valueOf(key, limits, work, watch, onMixed), null);
    } finally {
      watch.end();
      this.#running.delete(key);
      this.#unstored.delete(key);
      ended.resolve();
    }
  }

  /** Returns the key's stored result, running `work` if there is none. */
  async #valueOf(
    key: string,
    limits: Limits,
    work: () => unknown,
    watch: ChangeWatch,
    onMixed: (changes: CallbackChanges) => void,
  ): Promise<string | null> {
    const claim = await this.#claim(key, limits.claimTtlMs);
    if (claim.answer === 'completed') {
      return claim.value;
    }

    const value = await this.#work(key, watch, work);
    const changes = watch.changes();
    if (changes?.isWritten !== null) {
      if (changes !== undefined) onMixed(changes);
      return this.#store(key, limits, value);
    }

    try {
      const mixed = await this.#commit(key, limits, value, watch);
      if (mixed !== undefined) onMixed(mixed);
      return value;
    } catch (cause) {
      // A flush can't be repeated, because it alters the entities. The result alone keeps a retry from calling again.
      const error = this.#fail({ kind: 'threw', error: commitError(changes.entity, cause) });
      await this.#store(key, limits, value);
      throw error;
    }
  }

  /** Claims the key again if the claim was lost before the result was stored. @returns the stored result */
  async #store(key: string, { ttlMs, claimTtlMs }: Limits, value: string | null): Promise<string | null> {
    const write = () => this.#parts.idempotency.completeKey(this.#run.ref, key, value, this.#timeAfter(ttlMs));

    while ((await this.#persistently(key, write)) === 'lost') {
      const claim = await this.#claim(key, claimTtlMs);
      if (claim.answer === 'completed') return claim.value;
    }
    return value;
  }

  /**
   * Stores the result and the callback's changes, in one transaction. A timeout or cancel doesn't roll that back.
   *
   * @returns the changes that it has left, because others have joined them
   */
  async #commit(
    key: string,
    { ttlMs, claimTtlMs }: Limits,
    value: string | null,
    watch: ChangeWatch,
  ): Promise<CallbackChanges | undefined> {
    const { environment, idempotency } = this.#parts;
    const { ref } = this.#run;
    const complete = async (store: object) => {
      const inside = (store as Pick<OnceParts<Em>, 'idempotency'>).idempotency;
      if ((await inside.completeKey(ref, key, value, this.#timeAfter(ttlMs))) === 'lost') {
        throw new Error('The attempt no longer holds the key.');
      }
    };

    // Waits out an outage before the flush, which has only one try.
    await this.#persistently(key, () => idempotency.claimKey(ref, key, this.#timeAfter(claimTtlMs)));
    this.#check();

    const { signal } = new AbortController();
    return watch.aroundCommit(select =>
      environment.transactional(this.#lazy.em, async em => select(em), complete, signal),
    );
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

  async #work(key: string, watch: ChangeWatch, work: () => unknown): Promise<string | null> {
    try {
      this.#check();
      // A handler may still compensate after a cancel. Otherwise an effect begins only if its result can be stored.
      if (!this.#run.wasAborted('cancelled')) {
        if (this.#failure !== undefined) throw this.#failure.error;
        if (this.#run.isSignalUsed && this.#run.wasAborted('stopped')) throw this.#run.abort('stopped');
      }

      this.#unstored.add(key);
      const returned = await watch.around(() => callbackOf.run(this, work));
      this.#refuseCutShort();
      return returnedText(returned, work, 'effect', { keyless: this.#parts.environment.keylessIn(this.#lazy.em) });
    } catch (error) {
      this.#unstored.delete(key);
      await this.#release(key);
      throw error;
    }
  }

  /** A stored result would skip the rest of the work, and an automatic retry could repeat work that was complete. */
  #refuseCutShort(): void {
    const run = this.#run;
    if (run.isSignalUsed && run.signal.aborted && !this.#isGone) {
      const reason = run.wasAborted('timed_out') ? 'timeout' : 'shutdown';
      throw this.#fail({ kind: 'held', reason, error: cutShortError(run.signal.reason) });
    }
  }

  /** Decides the attempt's outcome even if the handler catches the error, and returns that error. */
  #fail(failure: Failure): unknown {
    this.#failure ??= failure;
    this.#steps?.fail(failure.error);
    return failure.error;
  }

  /** Retries for as long as the attempt may run, because the side effect is repeated if its result isn't stored. */
  #persistently<T>(key: string, write: () => Promise<T>): Promise<T | 'lost'> {
    let hasFailed = false;

    return retryUntilAborted(async () => {
      if (this.#isGone) {
        return 'lost';
      }

      try {
        return await write();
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

// These leave the key out: it is the user's data, and would split a group of dead letters.

function cutShortError(cause: unknown): PermanentError {
  return permanentRefusal(
    'The callback of `job.once()` returned after `job.signal` had fired, so its work may be incomplete, and no result ' +
      'was stored. Check its effect before you retry the job, which calls it again. If it is safe to repeat, end it ' +
      'with `job.signal.throwIfAborted()`.',
    { cause },
  );
}

function unfinishedError(cause: unknown): PermanentError {
  return permanentRefusal(
    'The attempt ended while a callback of `job.once()` was running, so no result was stored. Check its effect before ' +
      'you retry the job, which calls it again. Await all such calls, as with `Promise.allSettled()`, or set ' +
      "`onInterrupt: 'requeue'` in the definition if they are safe to repeat.",
    { cause },
  );
}

function unawaitedError(): PermanentError {
  return permanentRefusal(
    'The handler returned or called `job.transactional()` while a `job.once()` was running, so no result was stored. ' +
      'Check its effect. Await all such calls, as with `Promise.allSettled()`.',
  );
}

function commitError(entity: string, cause: unknown): PermanentError {
  return permanentRefusal(
    `The callback of \`job.once()\` has had its effect, but its change to an entity ${entity} could not be committed. A ` +
      'retry skips the callback, so make that change yourself. To have it retried, make it after `job.once()`.',
    { cause },
  );
}

function mixedError(entity: string, cause: unknown): PermanentError {
  return permanentRefusal(
    `The attempt failed after the callback of \`job.once()\` had changed an entity ${entity}. That change could not ` +
      'commit with the result, because it was mixed with others or in another ORM, and a retry skips the callback. ' +
      'Check its row. Change entities after `job.once()`, or flush before it.',
    { cause },
  );
}
