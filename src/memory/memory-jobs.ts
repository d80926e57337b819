import {
  acceptedBy,
  deferredSubmissions,
  oneOrSeveral,
  Tracing,
  type Submission,
  type TraceHook,
} from '../core/job/submission.ts';
import { adminOf, type Admin } from '../admin/admin.ts';
import { checkedClock, SettableClock, systemClock, type Clock } from '../core/basics/clock.ts';
import { controlOf, type Control } from '../admin/control.ts';
import { deadLettersOf, type DeadLetters } from '../admin/dead-letters.ts';
import { RunningParts } from '../core/loops/running-parts.ts';
import type { StopOnSignalsOptions } from '../core/loops/stop-on-signals.ts';
import type { AnyDefinition } from '../core/job/definition.ts';
import { emitStaged, EventStream, resolvedEmitter } from '../core/events/event-stream.ts';
import type { JobsEvents } from '../core/events/events.ts';
import { checkedLogger, consoleLogger, guardedLogger, type Logger } from '../core/basics/logger.ts';
import type { JobMiddleware } from '../core/attempts/middleware.ts';
import { knownExecutorOptions, type ExecutorOptions } from '../core/attempts/executor-options.ts';
import { registerHandler, type AcceptedHandler, type RegisteredHandler } from '../core/attempts/handler.ts';
import { JobPoll, jobPoll } from '../admin/jobs/job-poll.ts';
import { WithoutScope } from '../admin/jobs/without-scope.ts';
import { healthOf, type Health, type HealthOptions } from '../admin/monitoring/health.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import type { Store } from '../core/contracts/store.ts';
import { limitControlOf, type LimitControl } from '../admin/limits/limit-control.ts';
import { queueControlOf, type QueueControl } from '../admin/queue-control.ts';
import type { WithStores } from '../admin/with-stores.ts';
import type { RecurringControl } from '../admin/recurring.ts';
import { enqueueWithSuccessors } from '../core/job/successors.ts';
import { createdOf, type StageResult } from '../core/job/snapshot.ts';
import { testBench, type TestBench } from '../core/contracts/test-bench.ts';
import { Executor } from '../executor/executor.ts';
import type { RunningHost } from '../executor/executor-host.ts';
import { MemoryDatabase } from './tables/memory-database.ts';
import type { MemoryAdminStore } from './memory-admin-store.ts';
import { MemoryEnvironment } from './memory-environment.ts';
import { polledJobsIn } from './memory-polled-jobs.ts';
import { internalMemoryStores } from './memory-stores.ts';
import { MemoryTestBench } from './memory-test-bench.ts';
import { handlerTransaction } from './memory-transaction.ts';
import { ormLevelOf } from './orm-transactions.ts';

/** The options of `new MemoryJobs()`. */
export interface MemoryJobsOptions {
  /** @default the wall clock of this process */
  readonly clock?: Clock;
  /**
   * Any object with `info`, `warn` and `error`, such as a pino logger.
   * @default warnings and errors go to the console
   */
  readonly logger?: Logger;
  /** Returns the current trace context, for submissions that have none. @default none */
  readonly trace?: TraceHook;
}

/** The options of `MemoryJobs.executor()`. */
export interface MemoryExecutorOptions extends Omit<ExecutorOptions, 'lease'> {
  /** One handler for each definition. Jobs of other definitions stay queued. */
  readonly handlers: ReadonlyArray<RegisteredHandler<undefined>>;
  /** Functions that wrap every handler, the first one outermost. @default none */
  readonly middleware?: ReadonlyArray<JobMiddleware<undefined>>;
  // With `exactOptionalPropertyTypes`, this type is wider than the base's, so it compiles only with the `Omit`.
  /** @default false, because no other process could recover its jobs */
  readonly lease?: ExecutorOptions['lease'];
}

/**
 * An in-memory replacement for `Jobs`, for tests and demos. **NOT DURABLE**: all data is lost when the process ends,
 * and other processes can't see it.
 *
 * Jobs have the same states, retries, dependencies, concurrency limits and recurring schedules as with `Jobs`. Features
 * that need a database are missing:
 *
 * - No inbox, outbox or `jobs.unitOfWork`.
 * - No EntityManager: `job.em` is undefined. A failed `job.transactional()` or step rolls back only the jobs that it staged.
 *
 * ```ts
 * const jobs = new MemoryJobs();
 * const sendMail = defineJob<{ to: string }>()({ name: 'mail.send' });
 * const executor = jobs.executor({ handlers: [jobs.handler(sendMail, job => deliver(job.payload.to))] });
 *
 * await executor.start();
 * await jobs.submit(sendMail.create({ to: 'ada@example.org' }));
 * ```
 */
export class MemoryJobs extends WithoutScope {
  /**
   * The store that executors use to claim jobs and record their outcomes, in all scopes. Application code uses `submit`
   * and `scope`.
   */
  readonly store: Store;
  /** Pauses queues and sets their concurrency limits, across all executors. */
  readonly queues: QueueControl;
  /** Pauses limit keys and overrides their limits, across all executors. */
  readonly limits: LimitControl;
  /** The admin API: queries and actions for operators, across all scopes. */
  readonly admin: Admin;
  /** Failed jobs that need an operator's attention, across all scopes. */
  readonly deadLetters: DeadLetters;
  /** Events for everything that this process does with jobs. */
  readonly events: JobsEvents;
  /** Gives the helpers of `mikro-orm-jobs/testing` access to this instance's stores and clock. @hidden */
  readonly [testBench]: TestBench<undefined>;
  /** @internal */
  readonly [jobPoll]: JobPoll;
  readonly #accepted: (value: unknown) => Submission;
  readonly #withStores: WithStores;
  readonly #jobs: MemoryAdminStore;
  readonly #tracing: Tracing;
  readonly #running: RunningParts;
  readonly #executorHost: RunningHost<undefined>;

  /** @throws InvalidOptionError */
  constructor(options: MemoryJobsOptions = {}) {
    super();
    const { clock: ownClock = systemClock, logger: given = consoleLogger, trace } = checkKnown(options, knownOptions);
    const clock = new SettableClock(checkedClock(ownClock));
    const logger = guardedLogger(checkedLogger(given));
    const database = new MemoryDatabase(logger);
    const stores = internalMemoryStores(clock, database);
    const { jobs, queues, limits, recurring, idempotency } = stores;
    const environment = new MemoryEnvironment(jobs);
    const events = new EventStream(logger);
    const stage = (em: unknown, submissions: readonly Submission[]) => this.stage(em, submissions);
    database.onResolved = resolvedEmitter(events);

    this.#accepted = acceptedBy(clock, logger);
    this.#running = new RunningParts(logger);
    this[jobPoll] = new JobPoll(polledJobsIn(database), this.#running, logger);
    this[testBench] = new MemoryTestBench(database, stores, environment, { clock, logger, stage });
    this.store = jobs;
    this.#jobs = jobs;
    this.#withStores = async (_, work) => {
      const call = () => work({ jobs, queues, limits, recurring, events, logger });
      return this[testBench].around?.(call) ?? call();
    };
    this.queues = queueControlOf(this.#withStores);
    this.limits = limitControlOf(this.#withStores, clock);
    this.admin = adminOf(this.#withStores, clock);
    this.deadLetters = deadLettersOf(this.#withStores);
    this.events = events.readable;
    this.#tracing = new Tracing(trace, logger);
    this.#executorHost = {
      store: jobs,
      recurring,
      idempotency,
      environment,
      stage,
      clock,
      logger,
      events,
      random: Math.random,
      runningParts: this.#running,
    };
  }

  /**
   * Enqueues a job. The call is idempotent: repeating it with the same submission returns the stored job.
   *
   * @throws JobIdentityConflictError if a job with the same scope and id was submitted with different values
   */
  submit(submission: Submission): Promise<StageResult>;
  /** Enqueues several jobs atomically, and returns the results in the same order. */
  submit(submissions: readonly Submission[]): Promise<StageResult[]>;
  async submit(...given: readonly unknown[]): Promise<StageResult | StageResult[]> {
    return oneOrSeveral(given, this.#accepted, async submissions => {
      const emit = (inserted: readonly StageResult[]) => emitStaged(this.#executorHost.events, createdOf(inserted));
      return enqueueWithSuccessors(
        this.#tracing.applied(submissions),
        each => this.#jobs.submit(each, emit),
        key => this.#jobs.listByKey(key),
      );
    });
  }

  /**
   * Enqueues a job when the transaction commits: that of a real `em`, or else the surrounding `job.transactional()`, batch
   * or transactional step. Without one, as with a mock EntityManager, it enqueues the job immediately.
   *
   * @throws TransactionEndedError if that transaction was rolled back
   */
  stage(em: unknown, submission: Submission): Promise<StageResult>;
  stage(em: unknown, submissions: readonly Submission[]): Promise<StageResult[]>;
  async stage(em: unknown, ...given: readonly unknown[]): Promise<StageResult | StageResult[]> {
    const transaction = handlerTransaction.get();
    const level = ormLevelOf(em) ?? (transaction && { transaction, depth: 0 });
    if (level === undefined) return this.submit(...(given as [Submission]));

    return oneOrSeveral(given, this.#accepted, async submissions =>
      enqueueWithSuccessors(
        this.#tracing.applied(submissions),
        each => this.#jobs.stage(level, each, inserted => emitStaged(this.#executorHost.events, inserted)),
        key => this.#jobs.listByKeyIn(level, key),
      ),
    );
  }

  /**
   * Awaits `em.flush()`, if `em` has that method, and then enqueues the job. A failed flush enqueues nothing, but a
   * failed enqueue doesn't undo the flush. Let a mock's `flush` assign any generated ids. A real EntityManager can't
   * flush inside its own hooks, so test those with `Jobs`.
   */
  stageAndFlush(em: unknown, submission: Submission | (() => Submission)): Promise<StageResult>;
  stageAndFlush(
    em: unknown,
    submissions: readonly Submission[] | (() => readonly Submission[]),
  ): Promise<StageResult[]>;
  async stageAndFlush(em: unknown, ...given: readonly unknown[]): Promise<StageResult | StageResult[]> {
    const submissions = deferredSubmissions(given);
    await (em as { flush?(): unknown } | null | undefined)?.flush?.();

    return this.stage(em, submissions() as Submission);
  }

  /** Reads and controls the jobs of one scope. Submissions without a scope are in the scope `''`. */
  scope(scope: string): Control {
    return controlOf(scope, this.#withStores, this.#executorHost.clock, this[jobPoll]);
  }

  /** The recurring jobs of the scope `''`. For another scope use `scope(s).recurring`. */
  get recurring(): RecurringControl {
    return this.scope('').recurring;
  }

  /**
   * Checks whether jobs are stuck. The in-memory storage itself is always available.
   *
   * @throws InvalidOptionError
   */
  async health(options?: HealthOptions): Promise<Health> {
    return this.#withStores('health()', stores => healthOf(stores, this.#executorHost.clock, options));
  }

  /** Creates a handler for a definition. The payload type is inferred. */
  handler<D extends AnyDefinition>(definition: D, run: AcceptedHandler<D, undefined>): RegisteredHandler<undefined> {
    return registerHandler(definition, run);
  }

  /** Creates an executor (worker), which does nothing until `start()`. @throws InvalidOptionError */
  executor(options: MemoryExecutorOptions): Executor<undefined> {
    const { handlers, middleware, lease = false, ...others } = checkKnown(options, knownOfExecutor);
    return new Executor(this.#executorHost, handlers, { ...others, lease }, middleware);
  }

  /** Stops all executors and watches of this instance, like `Jobs.stop()`. */
  stop(): Promise<void> {
    return this.#running.stop();
  }

  /** Calls `stop()` at SIGTERM and SIGINT, or at `signals`, and then exits, like `Jobs.stopOnSignals()`. */
  stopOnSignals(signals?: readonly NodeJS.Signals[], options?: StopOnSignalsOptions): () => void {
    return this.#running.stopOnSignals(signals, options);
  }
}

const knownOptions: ReadonlyArray<keyof MemoryJobsOptions> = ['clock', 'logger', 'trace'];
const knownOfExecutor: ReadonlyArray<keyof MemoryExecutorOptions> = ['handlers', 'middleware', ...knownExecutorOptions];
