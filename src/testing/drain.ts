import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { InvalidOptionError } from '../core/basics/errors.ts';
import { EventStream } from '../core/events/event-stream.ts';
import type { RegisteredHandler } from '../core/attempts/handler.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import type { ClaimAnswer, ClaimRequest, JobStore } from '../core/contracts/job-store.ts';
import type { TurnOrders, TurnsRequest } from '../core/contracts/limits.ts';
import type { ExhaustiveRequest } from '../core/contracts/store.ts';
import type { TestBench, TestStores } from '../core/contracts/test-bench.ts';
import type { Micros } from '../core/basics/clock.ts';
import { DeclaredSchedules } from '../executor/maintenance/declared-schedules.ts';
import { Scheduler } from '../executor/maintenance/scheduler.ts';
import { HandlerList } from '../executor/attempts/handler-list.ts';
import { resolveAwaiting, sweepMerges } from '../executor/maintenance/sweeps.ts';
import { DrainLimitError } from './drain-limit-error.ts';
import { drainResult, type DrainError, type DrainResult, type Ending } from './drain-result.ts';
import { heldBackKeys } from './held-back-keys.ts';
import { runAttempt } from './run-attempt.ts';

/** The options of `drain()`. */
export interface DrainOptions<Em> {
  /** The handlers to run, as for an executor. Jobs of other definitions stay queued. */
  readonly handlers: ReadonlyArray<RegisteredHandler<never>>;
  /**
   * Runs everything inside the open transaction of this EntityManager, so that a rollback undoes the handlers' writes,
   * their follow-up jobs and the state changes. Without it, `drain()` runs committed jobs and commits.
   */
  readonly em?: Em;
  /**
   * The maximum number of attempts. If jobs are still due after that, `drain()` throws. Each member of a batch counts,
   * and so does each resumption of a suspended job.
   * @default 1000
   */
  readonly limit?: number;
  /**
   * Whether to store and then rethrow the first error of a handler, and run no further jobs. A snooze isn't an error.
   * @default false
   */
  readonly throwErrors?: boolean;
}

/** Runs due jobs one at a time, so that each claim sees the jobs that earlier attempts have staged. */
export class Drain<Em> {
  readonly #bench: TestBench<Em>;
  readonly #handlers: HandlerList<unknown>;
  readonly #em: Em | undefined;
  readonly #limit: number;
  readonly #throwErrors: boolean;
  readonly #executorId = randomUUID();
  readonly #turns: TurnOrders = new Map();
  readonly #endings: Ending[] = [];
  readonly #errors: DrainError[] = [];

  constructor(bench: TestBench<Em>, options: DrainOptions<Em>) {
    checkKnown(options, ['handlers', 'em', 'limit', 'throwErrors']);
    this.#bench = bench;
    this.#handlers = new HandlerList<unknown>(options.handlers);
    this.#em = options.em;
    this.#limit = checkedLimit(options.limit ?? 1000);
    this.#throwErrors = options.throwErrors ?? false;
  }

  async run(): Promise<DrainResult> {
    const stores = await this.#bench.place(this.#em);
    const store = stores.store();
    await this.#register(store);
    await this.#maintain(stores, store);

    const nextDueAt = await this.#runDue(stores);
    await store.retire(this.#executorId);
    this.#check(nextDueAt);

    const heldBack = await heldBackKeys(stores, this.#handlers.definitions, this.#bench.clock);
    return drainResult(this.#endings, this.#errors, heldBack, nextDueAt);
  }

  /** Registers without a lease, because a test may advance the clock by years while a handler runs. */
  async #register(store: JobStore): Promise<void> {
    await store.register({
      id: this.#executorId,
      name: 'drain() of a test',
      host: hostname(),
      leaseUntil: null,
      metadata: { ...this.#handlers.metadata, queues: null, concurrency: 1 },
    });
  }

  /** Does an executor's maintenance: writes declared schedules, fires recurring jobs and resolves job dependencies. */
  async #maintain({ recurring }: TestStores, store: JobStore): Promise<void> {
    const { clock, logger } = this.#bench;
    const events = new EventStream(logger);
    const declared = new DeclaredSchedules(this.#handlers.schedules, { recurring, clock, logger });
    const errors = await new Scheduler({ store: recurring, declared, clock, events, intervalMs: 0 }).fireOnce();
    if (errors.length > 0) {
      throw errors[0];
    }

    await resolveAwaiting(store);
  }

  /** @returns when the next remaining job is due */
  async #runDue(stores: TestStores): Promise<Micros | null> {
    for (;;) {
      // Jobs that were staged in a test's open transaction have had no commit, and so no merge.
      await sweepMerges(stores.store());
      const { attempts, nextDueAt } = await this.#claim(stores.store());
      const [attempt] = attempts;
      if (attempt === undefined) {
        return nextDueAt;
      }

      const { ending, error } = await runAttempt(attempt, this.#handlers, this.#bench, stores);
      this.#endings.push(ending);
      if (error !== null) {
        this.#errors.push(error);
        if (this.#throwErrors) {
          return null;
        }
      }
    }
  }

  #claim(store: JobStore): Promise<ClaimAnswer> {
    const request: ClaimRequest & TurnsRequest & ExhaustiveRequest = {
      executorId: this.#executorId,
      definitions: this.#handlers.definitions,
      queues: null,
      limit: this.#endings.length < this.#limit ? 1 : 0,
      turns: this.#turns,
      isExhaustive: true,
    };

    return store.claim(request);
  }

  #check(nextDueAt: Micros | null): void {
    const [failure] = this.#errors;
    if (this.#throwErrors && failure !== undefined) {
      throw failure.error;
    }

    const isDue = nextDueAt !== null && nextDueAt <= this.#bench.clock.now();
    if (isDue && this.#endings.length >= this.#limit) {
      throw new DrainLimitError(this.#limit);
    }
  }
}

function checkedLimit(limit: number): number {
  if (!Number.isInteger(limit) || limit < 1) {
    throw new InvalidOptionError('limit', 'be an integer of at least 1', limit);
  }

  return limit;
}
