import { MikroORM, type EntityManager } from '@mikro-orm/core';
import type { ModulesContainer } from '@nestjs/core';
import { InvalidOptionError } from '../core/basics/errors.ts';
import type { RegisteredHandler } from '../core/attempts/handler.ts';
import { checkedLogger, type Logger } from '../core/basics/logger.ts';
import { stopOnSignals } from '../core/loops/stop-on-signals.ts';
import { Jobs } from '../jobs.ts';
import { discoverMethods, type DiscoveredMethod } from './discover-methods.ts';
import { jobHandlers } from './job-handlers.ts';
import { MessageConsumer } from './message-consumer.ts';
import { resolveModuleOptions, type JobsModuleOptions } from './module-options.ts';
import { nestLogger } from './nest-logger.ts';
import type { JobMethodMetadata, ConsumerMethodMetadata, MethodMetadata } from './method-metadata.ts';
import { RetryingStart, type Startable } from './retrying-start.ts';

/** The runner's injection token. It is a string, so that `get()` finds it from any copy of this package. */
export function runnerToken(contextName?: string): string {
  return `${contextName ?? 'default'}_JobsRunner`;
}

/** @throws InvalidOptionError if `JobsModule` isn't imported for this ORM */
export function runnerIn(module: HasProviders, contextName?: string): JobsRunner {
  try {
    return module.get(runnerToken(contextName), { strict: false }) as JobsRunner;
  } catch {
    const rule = `be imported in this application${contextName === undefined ? '' : ' with this `contextName`'}`;
    throw new InvalidOptionError('JobsModule.forRoot()', rule, contextName);
  }
}

/** An application, a testing module, or a `ModuleRef`. */
export interface HasProviders {
  get(token: string, options: { strict: false }): unknown;
}

/**
 * Owns the `Jobs` of one ORM, and runs its executors (workers), outbox relay and message consumers from application
 * bootstrap to shutdown.
 */
export class JobsRunner {
  readonly jobs: Jobs;
  /** The ORM's `contextName` in `MikroOrmModule`; undefined for the default ORM. */
  readonly contextName: string | undefined;
  readonly #options: ReturnType<typeof resolveModuleOptions>;
  readonly #modules: ModulesContainer;
  readonly #logger: Logger;
  readonly #em: EntityManager;
  /**
   * The EntityManagers of the application's other ORMs, which `Jobs` adds to each handler's request context. Filled
   * once all providers are instantiated.
   */
  readonly #context: EntityManager[] = [];
  #handlers: ReadonlyArray<RegisteredHandler<EntityManager>> | undefined;
  #startables: readonly Startable[] = [];
  #removeSignalHandlers = () => {};
  /** Null while the runner is started. */
  #stopped: Promise<void> | null = Promise.resolve();

  /** @throws InvalidOptionError, and any error of `new Jobs()` */
  constructor(
    orm: { readonly em: EntityManager },
    options: JobsModuleOptions,
    contextName: string | undefined,
    modules: ModulesContainer,
  ) {
    this.#options = resolveModuleOptions(options);
    this.contextName = contextName;
    this.#modules = modules;
    this.#em = orm.em;
    const { logger = nestLogger(), ...jobsOptions } = this.#options.jobsOptions;
    this.#logger = checkedLogger(logger);
    this.jobs = new Jobs({ ...jobsOptions, orm, logger, context: this.#context });
  }

  /** @throws InvalidOptionError if a definition has two handlers, or one in the `definitions` option has none */
  get handlers(): ReadonlyArray<RegisteredHandler<EntityManager>> {
    this.#handlers ??= this.#findHandlers();
    return this.#handlers;
  }

  /** The options that a `JobsDashboard` controller passes to `createDashboard()`, unless it overrides them. */
  get dashboardOptions() {
    const handled = this.handlers.map(({ definition }) => definition);
    const { definitions, jobsOptions } = this.#options;

    return {
      jobs: this.jobs,
      definitions: [...new Set([...handled, ...definitions])],
      logger: this.#logger,
      ...(jobsOptions.clock && { clock: jobsOptions.clock }),
    };
  }

  /** Creates the executors, relay and consumers, once all providers are instantiated. @throws InvalidOptionError */
  prepare(): void {
    this.#startables = [...this.#executors(), ...this.#messaging()];
  }

  /** @throws startup errors that a retry can't fix */
  async start(): Promise<void> {
    if (this.#startables.length === 0) {
      return;
    }
    if (this.#options.isDisabledInTest) {
      const message =
        'a test environment was detected, so jobs are enqueued but not run; set `start: true` to run them';
      this.#logger.warn({ event: 'not_started' }, message);
    }
    if (!this.#options.start) {
      return;
    }

    this.#stopped = null;
    this.#removeSignalHandlers = stopOnSignals(this, ['SIGTERM', 'SIGINT']);
    await Promise.all(this.#startables.map(startable => startable.start()));
  }

  /** Never rejects, and may be called several times. */
  stop(): Promise<void> {
    this.#stopped ??= Promise.all(this.#startables.map(startable => startable.stop())).then(this.#removeSignalHandlers);

    return this.#stopped;
  }

  #findHandlers(): ReadonlyArray<RegisteredHandler<EntityManager>> {
    this.#findContext();
    return jobHandlers(this.jobs, this.#methods<JobMethodMetadata>('job'), this.#options.definitions);
  }

  #methods<N extends MethodMetadata>(kind: N['kind']): Array<DiscoveredMethod<N>> {
    return discoverMethods(this.#modules).filter((method): method is DiscoveredMethod<N> => {
      return method.metadata.kind === kind && method.metadata.contextName === this.contextName;
    });
  }

  #findContext(): void {
    for (const module of this.#modules.values()) {
      for (const { instance } of module.providers.values() as Iterable<{ readonly instance: unknown }>) {
        if (instance instanceof MikroORM) {
          this.#addToContext(instance.em as EntityManager);
        }
      }
    }
  }

  #addToContext(em: EntityManager): void {
    if (![this.#em, ...this.#context].some(({ name }) => name === em.name)) {
      this.#context.push(em);
    }
  }

  #executors(): Startable[] {
    const { handlers } = this;
    const { executors } = this.#options;
    if (executors.length > 0 && handlers.length === 0) {
      this.#logger.warn(
        { event: 'no_handlers' },
        'no executor was started, because no provider has a `@HandleJob` method; add one, or set `executor: ' +
          'false`',
      );
      return [];
    }

    return executors.map(options => this.#retrying('an executor', this.jobs.executor({ ...options, handlers })));
  }

  /** Creates the outbox relay and the message consumers. */
  #messaging(): Startable[] {
    const { broker, executors } = this.#options;
    const consumers = this.#methods<ConsumerMethodMetadata>('message');
    if (executors.length === 0) {
      return [];
    }
    if (consumers.length > 0 && typeof broker?.consume !== 'function') {
      throw new InvalidOptionError(
        'broker',
        `have a \`consume()\` method, which ${consumers[0]!.name} requires`,
        broker,
      );
    }
    if (broker === undefined) {
      return [];
    }

    const consume = broker.consume?.bind(broker) as ConstructorParameters<typeof MessageConsumer>[1];
    return [
      this.#retrying('the relay', this.jobs.relay({ transport: broker })),
      ...consumers.map(method => this.#retrying(method.name, new MessageConsumer(this.jobs, consume, method))),
    ];
  }

  #retrying(name: string, startable: Startable): Startable {
    return new RetryingStart(name, startable, this.#logger);
  }
}
