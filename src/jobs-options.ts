import type { EntityManager } from '@mikro-orm/core';
import { knownExecutorOptions, type ExecutorOptions as Options } from './core/attempts/executor-options.ts';
import type { RegisteredHandler } from './core/attempts/handler.ts';
import type { JobMiddleware } from './core/attempts/middleware.ts';
import { checkedClock, SettableClock, systemClock, type Clock } from './core/basics/clock.ts';
import { timerMs, type Duration } from './core/basics/duration.ts';
import { InvalidOptionError } from './core/basics/errors.ts';
import { checkedLogger, consoleLogger, guardedLogger, type Logger } from './core/basics/logger.ts';
import { checkKnown } from './core/basics/known-options.ts';
import type { TraceHook } from './core/job/submission.ts';
import type { Telemetry } from './core/telemetry/telemetry.ts';
import type { UnitOfWorkOptions } from './unit-of-work/options.ts';

/** The options of `new Jobs()`. */
export interface JobsOptions<Em extends EntityManager> {
  /** Your ORM, with `...jobEntities` among its `entities`. */
  readonly orm: { readonly em: Em };
  /**
   * The EntityManagers of other ORMs that you use in job handlers and `jobs.unitOfWork` callbacks, such as
   * `[auditOrm.em]`. The request context of those functions has a fork of each. Each ORM needs a distinct
   * `contextName`.
   * @default none
   */
  readonly context?: readonly EntityManager[];
  /** The time source. @default the wall clock of this process */
  readonly clock?: Clock;
  /**
   * Any object with `info`, `warn` and `error`, such as a pino logger.
   * @default warnings and errors go to the console
   */
  readonly logger?: Logger;
  /**
   * How long a call (`submit()`, `unitOfWork`, reads and control calls, `executor.start()`) waits for a connection
   * before it throws `ConnectionTimeoutError`. With MikroORM 6, a single statement uses the pool's own timeout, one
   * minute by default. In a burst of `submit()` and `unitOfWork` calls, it counts from the last one that was served.
   * @default '30s'
   */
  readonly connectionTimeout?: Duration;
  /**
   * PostgreSQL only: whether executors are woken after commits through LISTEN/NOTIFY. Each process that runs an
   * executor then holds one dedicated connection. LISTEN doesn't work through a pooler in transaction mode: pass a
   * connection string that bypasses the pooler, or `false` to rely on polling. The string names host, user and
   * database; the password, TLS settings and anything else it omits come from the ORM's pool.
   * @default true
   */
  readonly notifications?: boolean | { readonly connectionString: string };
  /**
   * Whether the most frequent statements are prepared on each connection. Requires MikroORM 7, or 6 with
   * PostgreSQL, and an ORM without a custom connection or `onQuery` hook. `true` also prepares them through a pooler,
   * which must support prepared statements (PgBouncer with `max_prepared_statements`). `false` also gives
   * `BEGIN`, `COMMIT` and each write of the library's transactions a round trip of its own.
   * @default true, unless a pooler is detected
   */
  readonly preparedStatements?: boolean;
  /**
   * Whether concurrent `submit()`, `consume()`, `watch()` and `wait()` calls may share a statement. Pass `false` if your
   * code routes statements to a tenant by the caller's async context, and `true` if your ORM's hooks don't.
   *
   * The library detects these hooks:
   * - `onQuery`, `onReserveConnection` and `sessionContext: 'connection'`
   * - your own Kysely instance or dialect
   * - a wrapper of the pool's checkout method
   * - a subclass of the driver or connection that overrides `execute()`, `executeQuery()`, `prepareQuery()`,
   *   `transactional()`, `begin()`, `getClient()` or `getKnex()`
   * - your own client class in `driverOptions`: `Client` for `pg`, or `client` for knex
   *
   * Among `submit()` calls, only those for a single job without `id`, `uniqueKey`, `dedupe`, `after` or an ordered key
   * ever share a statement. Without sharing, up to 100 of them use or wait for a connection at a time, and the others
   * wait in memory. `connectionTimeout` applies to each of the two waits. Separate inserts take much more CPU time, so
   * pass many jobs of one tenant to one `submit()` as an array.
   * @default true, unless the ORM has a hook that could do so, such as `onQuery`
   */
  readonly sharedStatements?: boolean;
  /**
   * Returns the current trace context. Called for every job and outgoing message that is added without one. If it
   * throws, they are added without a trace context.
   * @default the trace context of `telemetry`
   */
  readonly trace?: TraceHook;
  /** Spans and metrics: `openTelemetry()` of `mikro-orm-jobs/opentelemetry`, or your own. @default none */
  readonly telemetry?: Telemetry | undefined;
  /** The request context of units of work, and the lease, retries and delays of received messages. */
  readonly unitOfWork?: UnitOfWorkOptions<NotInferred<Em>>;
}

/** `NoInfer`, which TypeScript lacks before 5.4. */
type NotInferred<T> = [T][T extends unknown ? 0 : never];

/** The options of `jobs.executor()`. */
export interface ExecutorOptions<Em extends EntityManager = EntityManager> extends Options {
  /**
   * One handler for each definition; jobs of other definitions stay queued. Handlers created by another `Jobs` are
   * accepted, so handlers written for PostgreSQL's EntityManager can be tested on SQLite.
   */
  readonly handlers: ReadonlyArray<RegisteredHandler<never>>;
  /** Functions that wrap every handler, the first one outermost. @default none */
  readonly middleware?: ReadonlyArray<JobMiddleware<Em>>;
}

export const knownOfExecutor: ReadonlyArray<keyof ExecutorOptions> = [
  'handlers',
  'middleware',
  ...knownExecutorOptions,
];

export const knownJobsOptions: ReadonlyArray<keyof JobsOptions<EntityManager>> = [
  'orm', 'context', 'clock', 'logger', 'connectionTimeout', 'notifications', 'preparedStatements', 'sharedStatements',
  'trace', 'telemetry', 'unitOfWork',
]; // prettier-ignore

/** Validates the options and applies defaults. @throws InvalidOptionError naming the invalid option */
export function checkedOptions<Em extends EntityManager>(options: JobsOptions<Em>) {
  if (typeof (options as Partial<JobsOptions<Em>['orm']> | undefined)?.em?.getContext === 'function') {
    throw new InvalidOptionError('orm', 'be passed as an option: `new Jobs({ orm })`', undefined);
  }
  if (typeof options?.orm?.em?.getContext !== 'function') {
    throw new InvalidOptionError(
      'orm',
      'be an initialised MikroORM: `new Jobs({ orm: await MikroORM.init(…) })`',
      options?.orm,
    );
  }
  checkKnown(options, knownJobsOptions);
  if (options.telemetry !== undefined && typeof options.telemetry !== 'function') {
    throw new InvalidOptionError(
      'telemetry',
      'be a function, such as the return value of `openTelemetry()`',
      options.telemetry,
    );
  }

  const { orm, clock = systemClock, logger = consoleLogger, connectionTimeout = '30s', notifications = true } = options;
  return {
    em: orm.em,
    context: checkedContext(options.context ?? [], orm.em),
    clock: new SettableClock(checkedClock(clock)),
    logger: guardedLogger(checkedLogger(logger)),
    connectionTimeoutMs: timerMs(connectionTimeout, 'connectionTimeout'),
    preparedStatements: checkedOverride('preparedStatements', options.preparedStatements),
    sharedStatements: checkedOverride('sharedStatements', options.sharedStatements),
    notifications: checkedNotifications(notifications),
  };
}

/** Returns the array itself, not a copy, because the application may add to it until its handlers run. */
function checkedContext(context: readonly EntityManager[], own: EntityManager): readonly EntityManager[] {
  const isEntityManager = (em: Partial<EntityManager> | null) => typeof em?.getContext === 'function';
  if (!(context instanceof Array) || !context.every(isEntityManager)) {
    throw new InvalidOptionError('context', 'be an array of EntityManagers: `[auditOrm.em]`', context);
  }
  const names = [own, ...context].map(({ name }) => name);
  if (new Set(names).size < names.length) {
    throw new InvalidOptionError('context', 'contain only ORMs with a distinct `contextName`', names);
  }

  return context;
}

/** Undefined leaves the choice to the library's detection. */
function checkedOverride(option: string, value: unknown): boolean | undefined {
  if (value !== undefined && typeof value !== 'boolean') {
    throw new InvalidOptionError(option, 'be true or false', value);
  }

  return value;
}

function checkedNotifications(notifications: unknown): false | { readonly connectionString: string | null } {
  if (typeof notifications === 'boolean') {
    return notifications && { connectionString: null };
  }

  const { connectionString, ...others } = (notifications ?? {}) as { connectionString?: unknown };
  if (Object.keys(others).length > 0 || typeof connectionString !== 'string' || connectionString === '') {
    throw new InvalidOptionError('notifications', 'be true, false or { connectionString }', notifications);
  }

  return { connectionString };
}
