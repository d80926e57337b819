import {
  RequestContext,
  TransactionContext,
  type Configuration,
  type EntityManager,
  type EventSubscriber,
} from '@mikro-orm/core';
import type { LazyEm } from '../../core/contracts/executor-environment.ts';
import { OrmOverrides } from '../patches/orm-overrides.ts';

/** A MikroORM context class. Versions 6 and 7 keep the context in an AsyncLocalStorage and have no API to exit it. */
interface Context {
  readonly storage: { getStore(): unknown; run<T>(store: unknown, work: () => T): T };
}

/**
 * The patches that make an ORM use these forks and read from its primary. Only ORMs with read replicas or a custom
 * `context` option need them.
 */
const overridesOf = new WeakMap<Configuration, OrmOverrides>();

/**
 * The EntityManager map of a `RequestContext`, with one fork per ORM. Each fork is created lazily on first access, by
 * the handler or by a repository injected into code that the handler calls.
 */
export class LazyForks extends Map<string, EntityManager> {
  /** Whether each fork gets its own event manager even without a subscriber. */
  hasOwnEvents = false;
  readonly #origins: readonly EntityManager[];
  readonly #subscriber: EventSubscriber | undefined;

  /**
   * @param origins the EntityManagers to fork, one of each ORM
   * @param subscriber receives events only from these forks and their descendants
   */
  constructor(origins: readonly EntityManager[], subscriber?: EventSubscriber) {
    super();
    this.#subscriber = subscriber;
    this.#origins = origins;
  }

  override get(name: string): EntityManager | undefined {
    return super.get(name) ?? this.#createFork(this.#origins.find(origin => origin.name === name));
  }

  /** Runs `work` in a new request context, in which the ORMs read from their primaries. */
  run<T>(work: () => T): T {
    const overridden = this.#origins.reduce((inner, origin) => () => this.#override(origin, inner), work);

    return storageOf(RequestContext).run(new RequestContext(this), overridden);
  }

  /**
   * Overrides MikroORM's `context` option, a function with which an application can find the current EntityManager
   * without `RequestContext`. What it returns before `work` starts is inherited from the code that started the
   * executor, so this map's fork replaces that. A context that `work` enters itself takes precedence over the fork.
   */
  #override<T>({ config, name }: EntityManager, work: () => T): T {
    const known = overridesOf.get(config);
    const { inherited, usesRequestContext } = probe(known?.configuredContext ?? config.get('context'), name);
    const hasReplicas = (config.get('replicas')?.length ?? 0) > 0;
    if (known === undefined && usesRequestContext && inherited === undefined && !hasReplicas) {
      return work();
    }

    const overrides = known ?? new OrmOverrides(config, hasReplicas);
    overridesOf.set(config, overrides);

    return overrides.run(current => (current === undefined || current === inherited ? this.get(name) : current), work);
  }

  /**
   * Creates the fork outside all contexts. An inherited request context may belong to the request that loaded the
   * library, and an executor then runs in it forever. In the request context of this map, `fork()` would look up the
   * EntityManager that is being created. In a transaction context, `fork()` would set that transaction's flush mode.
   */
  #createFork(origin: EntityManager | undefined): EntityManager | undefined {
    if (origin === undefined) {
      return undefined;
    }

    const overrides = overridesOf.get(origin.config);
    const cloneEventManager = this.hasOwnEvents || this.#subscriber !== undefined;
    const create = () => origin.fork({ useContext: true, disableContextResolution: true, cloneEventManager });
    const fork = without(TransactionContext, () => {
      return without(RequestContext, () => overrides?.run(() => undefined, create) ?? create());
    });
    if (this.#subscriber !== undefined) {
      fork.getEventManager().registerSubscriber(this.#subscriber);
    }
    this.set(origin.name, fork);

    return fork;
  }
}

/** The EntityManager forks of one job handler run, or of one step. `run()` leaves any inherited `TransactionContext`. */
export class HandlerForks<Em extends EntityManager> extends LazyForks implements LazyEm<Em> {
  handlerEnded?: () => void;
  /** False once the handler has ended. Async work that it started still has this context afterwards. */
  isRunning = true;
  readonly origin: Em;

  /** @param context additional ORMs that the handler may use */
  constructor(origin: Em, context: readonly EntityManager[], subscriber?: EventSubscriber) {
    super([origin, ...context], subscriber);
    this.origin = origin;
  }

  get isMade(): boolean {
    return this.has(this.origin.name);
  }

  get em(): Em {
    return this.get(this.origin.name) as Em;
  }

  override run<T>(work: () => T): T {
    return without(TransactionContext, () => super.run(work));
  }
}

/**
 * Whether the calling code is part of a running handler of this ORM. False inside a request context that the handler
 * created.
 */
export function isInHandlerOf(em: EntityManager): boolean {
  const forks = RequestContext.currentRequestContext()?.map;

  return (
    forks instanceof HandlerForks && forks.isRunning && (forks.origin as EntityManager).getDriver() === em.getDriver()
  );
}

/**
 * Calls an ORM's `context` option (its lookup of the current EntityManager) inside an empty `RequestContext`, to detect
 * whether it reads that context and which EntityManager it finds elsewhere.
 */
function probe(context: (name: string) => EntityManager | undefined, name: string) {
  let usesRequestContext = false;
  const empty = { get: () => void (usesRequestContext = true) } as unknown as Map<string, EntityManager>;
  const inherited = storageOf(RequestContext).run(new RequestContext(empty), () => context(name)) ?? undefined;

  return { inherited, usesRequestContext };
}

function storageOf(context: object): Context['storage'] {
  return (context as Context).storage;
}

/** Runs `work` outside the given context. */
export function without<T>(context: object, work: () => T): T {
  const storage = storageOf(context);

  return storage.getStore() === undefined ? work() : storage.run(undefined, work);
}
