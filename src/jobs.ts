import type { EntityManager } from '@mikro-orm/core';
import { setTimeout as delay } from 'node:timers/promises';
import { refuseAmbientTransaction } from './adapter/transactions/ambient-transaction.ts';
import { checkRegistered, warnOfOtherList } from './adapter/sql/registered.ts';
import { acceptedBy } from './core/job/accepted-submission.ts';
import { MikroOrmAdapter } from './adapter/mikro-orm-adapter.ts';
import { adminOf, type Admin } from './control/admin.ts';
import { controlOf, type ScopedJobs } from './control/control.ts';
import type { AnyDefinition, Payload } from './core/job/definition.ts';
import { deadLettersOf, type DeadLetters } from './control/dead-letters.ts';
import {
  registerHandler,
  type JobHandler as Handler,
  type RegisteredHandler,
  type RunningJob,
} from './core/attempts/handler.ts';
import { EventStream } from './core/events/event-stream.ts';
import type { JobsEvents } from './core/events/events.ts';
import { Tracing } from './core/job/tracing.ts';
import type { Message, OutboxOptions } from './core/messages/message.ts';
import { inboxControlOf, type InboxControl } from './control/inbox-control.ts';
import { outboxControlOf, type OutboxControl } from './control/outbox-control.ts';
import { WithoutScope } from './control/without-scope.ts';
import { healthOf, type Health, type HealthOptions } from './control/health.ts';
import type { RecurringControl } from './control/recurring-control.ts';
import type { JobControl } from './control/job-control.ts';
import type { ControlStores, WithStores } from './control/with-stores.ts';
import { queueControlOf, type QueueControl } from './control/queue-control.ts';
import { checkKnown } from './core/basics/known-options.ts';
import { oneOrSeveral } from './core/job/one-or-several.ts';
import type { JobQueries } from './core/contracts/job-queries.ts';
import type { InboxQueries } from './core/contracts/inbox-queries.ts';
import type { OutboxQueries } from './core/contracts/outbox-queries.ts';
import type { StageResult } from './core/job/snapshot.ts';
import type { JobStore } from './core/contracts/job-store.ts';
import type { Submission } from './core/job/submission.ts';
import { measured } from './core/telemetry/measured.ts';
import type { JobsTelemetry } from './core/telemetry/telemetry.ts';
import { testBench, type TestBench } from './core/contracts/test-bench.ts';
import { Executor } from './executor/executor.ts';
import type { RunningHost } from './executor/executor-host.ts';
import { checkedOptions, knownOfExecutor, type ExecutorOptions, type JobsOptions } from './jobs-options.ts';
import type { RelayOptions } from './relay/relay-options.ts';
import { Relay } from './relay/relay.ts';
import { UnitOfWork } from './unit-of-work/unit-of-work.ts';

export type { ExecutorOptions };

/** The type of a handler in a file of its own: `JobHandler<typeof chargeCard, EntityManager>`. */
export type JobHandler<D extends AnyDefinition, Em = EntityManager> = Handler<D, Em>;

/** The type of the job in a handler that is a method: `charge(job: JobOf<typeof chargeCard>)`. */
export type JobOf<D extends AnyDefinition, Em = EntityManager> = RunningJob<Payload<D>, Em>;

/** The outgoing messages: adds them in your transaction, and serves operators. */
export interface JobsOutbox extends OutboxControl {
  /**
   * Adds an outgoing message in the open transaction of `em`, as `stage()` adds a job: it is stored if that transaction commits, and not
   * otherwise. Adding the same message again has no effect. With a `key`, change the rows that it is about first: their locks decide the
   * order of concurrent transactions.
   *
   * @throws InvalidMessageError, TransactionRequiredError, EntityManagerMismatchError before any SQL
   * @throws MessageContractError if a different message has this id; roll your transaction back
   */
  add(em: EntityManager, message: Message, options?: OutboxOptions): Promise<void>;
}

/**
 * The entry point: create one for each ORM. It holds no connection or timer of its own; executors do. `get`, `cancel`, `retry` and
 * other calls with an id are for jobs of the scope `''`; for another scope use `scope(s)`.
 */
export class Jobs<Em extends EntityManager = EntityManager> extends WithoutScope {
  /**
   * What executors use to claim and settle jobs. It reaches all scopes, so use it only for infrastructure such as an
   * executor of your own. Application code uses `stage`, `submit` and `scope`.
   */
  readonly store: JobStore & JobQueries;
  /** Handles a message, or other work, in one transaction with its business rows, jobs, inbox and outbox. */
  readonly unitOfWork: Pick<UnitOfWork<Em>, 'execute' | 'consume' | 'prune'>;
  /** Pauses queues and caps how many of their jobs run at once, for all executors together. */
  readonly queues: QueueControl;
  /** Reads and actions for operators. Reaches all scopes. */
  readonly admin: Admin;
  /** Failed jobs that wait for a person, in all scopes: inspect them, run them again or delete them. */
  readonly deadLetters: DeadLetters;
  /** Received messages that have failed for good: lists them, and has them handled again. */
  readonly inbox: InboxControl;
  /** Outgoing messages: adds, lists, resends and discards them. `relay()` sends them. */
  readonly outbox: JobsOutbox;
  /** Events for everything that this process does with jobs, for logs, metrics, traces and tests. */
  readonly events: JobsEvents;
  /** For `mikro-orm-jobs/testing`. */
  readonly [testBench]: TestBench<EntityManager>;
  readonly #em: Em;
  readonly #adapter: MikroOrmAdapter<Em>;
  readonly #accepted: (value: unknown) => Submission;
  readonly #telemetry: JobsTelemetry | undefined;
  readonly #tracing: Tracing;
  readonly #executorHost: RunningHost<Em>;
  readonly #relays: Relay[] = [];

  /**
   * @throws InvalidOptionError for an invalid option
   * @throws EntitiesNotRegisteredError if `jobEntities` are missing in the ORM's configuration
   * @throws UnsupportedDriverError for a driver other than SQLite and PostgreSQL
   * @throws EntityManagerMismatchError if the ORM comes from another copy of MikroORM than the library's
   */
  constructor(options: JobsOptions<Em>) {
    super();
    const { em, clock, logger, ...adapterOptions } = checkedOptions(options);
    checkRegistered(em);

    const random = Math.random;
    const events = new EventStream(logger);
    const adapter = new MikroOrmAdapter<Em>({ em, clock, logger, events, random, ...adapterOptions });
    warnOfOtherList(em, logger);
    const { stores, environment } = adapter;
    const withStores = this.#withStores();

    this.#em = em;
    this.#adapter = adapter;
    this.#accepted = acceptedBy(clock);
    const telemetry = options.telemetry?.({
      isRelaying: () => this.#isRelaying,
      backlog: () => withStores('telemetry', ({ jobs }) => jobs.backlog()),
      messageLagMs: () => withStores('telemetry', ({ outbox }) => outbox.lagMs()),
    });
    if (telemetry !== undefined) {
      events.subscribe(event => telemetry.listen(event));
    }
    this.#telemetry = telemetry;
    this.#tracing = new Tracing(options.trace ?? telemetry?.trace.bind(telemetry), logger);
    this.store = stores.jobs;
    this.queues = queueControlOf(withStores);
    this.admin = adminOf(withStores, clock);
    this.deadLetters = deadLettersOf(withStores);
    this.inbox = inboxControlOf(withStores);
    this.outbox = Object.freeze({
      ...outboxControlOf(withStores),
      add: (transaction: EntityManager, message: Message, options?: OutboxOptions) => {
        return adapter.inTransactionOf(transaction, () => {
          return adapter.addMessage(transaction, message, this.#tracing.appliedTo(options));
        });
      },
    });
    this.events = events.readable;
    this[testBench] = adapter.testBench;
    this.#executorHost = {
      store: stores.jobs,
      recurring: stores.recurring,
      // A handler may wait for it beside an open begin() of its own.
      idempotency: adapter.storesFor('job.once()').idempotency,
      environment,
      clock,
      logger,
      events,
      random,
      telemetry,
    };
    this.unitOfWork = new UnitOfWork({
      dialect: adapter.dialect,
      session: adapter.session,
      connectionLimit: { ms: adapterOptions.connectionTimeoutMs },
      fork: () => em.fork({ disableContextResolution: true }) as Em,
      inContext: work => adapter.inContext(work),
      refuseAmbientTransaction: operation => this.#refuseTransaction(operation, 'Call it outside of yours.'),
      stage: (transaction, ...given) => this.stage(transaction, ...(given as [Submission])),
      traced: options => this.#tracing.appliedTo(options),
      telemetry,
      tellMessages: () => adapter.tellMessages(),
      delay: (ms, signal) => delay(ms, undefined, { signal }),
      clock,
      random,
      logger,
      options: options.unitOfWork,
    });
  }

  /**
   * Adds a job in the open transaction of `em`: it is stored if that transaction commits, and not otherwise. Your
   * pending changes aren't flushed. If the same request was stored before, or an active job has the unique key, you get
   * that job. If it is refused and you neither await nor catch that, the transaction can't commit.
   *
   * @param em the EntityManager that `transactional()` passes to its callback, a fork after `begin()`, or the one of a
   *   hook during a flush
   * @throws TransactionRequiredError, EntityManagerMismatchError before any SQL
   * @throws JobIdentityConflictError if a different request has this identity; roll your transaction back
   */
  stage(em: EntityManager, submission: Submission): Promise<StageResult>;
  /** Adds several jobs, and returns the results in the same order. A conflict leaves none of them. */
  stage(em: EntityManager, submissions: readonly Submission[]): Promise<StageResult[]>;
  stage(em: EntityManager, ...given: readonly unknown[]): Promise<StageResult | StageResult[]> {
    return this.#adapter.inTransactionOf(em, () => {
      const store = (submissions: readonly Submission[]) => {
        return this.#adapter.stage(em, this.#tracing.applied(submissions));
      };
      return oneOrSeveral(given, this.#accepted, measured(this.#telemetry, 'stage', store));
    });
  }

  /**
   * Adds a job in a transaction of its own, which has committed when the promise resolves. You can safely repeat the
   * call with the same submission. Inside a transaction of yours it is refused; use `stage()` there.
   *
   * @throws AmbientTransactionError before any SQL
   * @throws JobIdentityConflictError if a different request has this identity
   * @throws ConnectionTimeoutError if no connection was free in time
   */
  submit(submission: Submission): Promise<StageResult>;
  /** Adds several jobs, all or nothing, and returns the results in the same order. */
  submit(submissions: readonly Submission[]): Promise<StageResult[]>;
  async submit(...given: readonly unknown[]): Promise<StageResult | StageResult[]> {
    const store = (submissions: readonly Submission[]) => {
      this.#refuseTransaction('submit()', 'Use `stage(em, …)` there.');
      return this.#adapter.submit(this.#tracing.applied(submissions));
    };
    return oneOrSeveral(given, this.#accepted, measured(this.#telemetry, 'submit', store));
  }

  /** Reads and controls the jobs of one scope. Submissions without a scope are in the scope `''`. */
  scope(scope: string): ScopedJobs<EntityManager> {
    const withStores = this.#withStores(' Inside, `scope(…).in(em)` controls single jobs.');
    const control = controlOf(scope, withStores, this.#executorHost.clock);

    return Object.freeze({ ...control, in: (em: EntityManager) => this.#adapter.controlIn(em, control.scope) });
  }

  /** Single jobs of the scope `''` in the open transaction of `em`, as `scope(s).in(em)` has them for another scope. */
  in(em: EntityManager): JobControl {
    return this.scope('').in(em);
  }

  /** The recurring jobs of the scope `''`. For another scope use `scope(s).recurring`. */
  get recurring(): RecurringControl {
    return this.scope('').recurring;
  }

  /**
   * Checks the database, the tables and whether work is stuck, for a health endpoint. Answers within `timeout`, whatever the
   * database does. The answer contains texts of database errors, so don't make it public.
   *
   * @throws InvalidOptionError, AmbientTransactionError only for a wrong call
   */
  async health(options?: HealthOptions): Promise<Health> {
    return this.#withStores()('health()', stores => healthOf(stores, this.#executorHost.clock, options));
  }

  /** Makes a handler for a definition. The types of its payload and EntityManager are inferred. */
  handler<D extends AnyDefinition>(definition: D, run: JobHandler<D, Em>): RegisteredHandler<Em> {
    return registerHandler(definition, run);
  }

  /** Makes an executor, which does nothing before `start()`. @throws InvalidOptionError */
  executor(options: ExecutorOptions<Em>): Executor<Em> {
    const { handlers, middleware, ...others } = checkKnown(options, knownOfExecutor);
    return new Executor(this.#executorHost, handlers, others, middleware);
  }

  /**
   * Makes a relay, which sends outgoing messages and does nothing before `start()`. Any number of processes can run one.
   *
   * @throws InvalidOptionError
   */
  relay(options: RelayOptions): Relay {
    const { environment, ...host } = this.#executorHost;
    const refuseTransaction = () => this.#refuseTransaction('relay.start()', 'Start it after the transaction.');
    const beforeClose = environment.beforeClose?.bind(environment);
    const store = this.#adapter.makeOutbox();
    const relay = new Relay({ ...host, store, refuseTransaction, beforeClose, telemetry: this.#telemetry }, options);
    this.#relays.push(relay);

    return relay;
  }

  get #isRelaying(): boolean {
    return this.#relays.some(({ isStarted }) => isStarted);
  }

  /** For people's calls: each waits only so long for a connection, and none may be made inside a transaction. */
  #withStores(more = ''): WithStores<ControlStores & { readonly inbox: InboxQueries; readonly outbox: OutboxQueries }> {
    return async (operation, work) => {
      this.#refuseTransaction(operation, `Call it before or after the transaction.${more}`);
      const { events, logger } = this.#executorHost;
      const checkSchema = () => this.#adapter.check(operation);
      return work({ ...this.#adapter.storesFor(operation), events, logger, checkSchema });
    };
  }

  #refuseTransaction(operation: string, advice: string): void {
    refuseAmbientTransaction(this.#em, operation, advice);
  }
}
