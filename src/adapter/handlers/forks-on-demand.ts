import {
  RequestContext,
  TransactionContext,
  type Configuration,
  type EntityManager,
  type EventSubscriber,
} from '@mikro-orm/core';
import type { LazyEm } from '../../core/contracts/executor-environment.ts';
import { hasReplicas, OrmOverrides } from './orm-overrides.ts';

/** A context of MikroORM's, which both majors keep in an AsyncLocalStorage, and which has no call to leave it. */
interface Context {
  readonly storage: { getStore(): unknown; run<T>(store: unknown, work: () => T): T };
}

/** Only ORMs with replicas or with their own `context` option have an entry. */
const overridesOf = new WeakMap<Configuration, OrmOverrides>();

/**
 * What a `RequestContext` looks for EntityManagers in: it has one for each ORM. It makes it for whoever asks first: the handler, or a
 * repository that was injected into what the handler calls.
 */
export class ForksOnDemand extends Map<string, EntityManager> {
  readonly #origins: readonly EntityManager[];
  readonly #subscriber: EventSubscriber | undefined;

  /**
   * @param origins the ORMs' own EntityManagers
   * @param subscriber gets the events of these forks and their descendants only
   */
  constructor(origins: readonly EntityManager[], subscriber?: EventSubscriber) {
    super();
    this.#subscriber = subscriber;
    this.#origins = origins;
  }

  override get(name: string): EntityManager | undefined {
    return super.get(name) ?? this.#make(this.#origins.find(origin => origin.name === name));
  }

  /** Runs `work` in a request context of its own, in which the ORMs read from their primaries. */
  run<T>(work: () => T): T {
    const overridden = this.#origins.reduce((inner, origin) => () => this.#override(origin, inner), work);

    return storageOf(RequestContext).run(new RequestContext(this), overridden);
  }

  /**
   * An application's `context` option replaces `RequestContext`. What it answers now belongs to the code that started the
   * executor, so the fork replaces it. A context that `work` enters itself takes precedence over the fork.
   */
  #override<T>({ config, name }: EntityManager, work: () => T): T {
    const known = overridesOf.get(config);
    const { inherited, usesRequestContext } = probe(known?.configuredContext ?? config.get('context'), name);
    if (known === undefined && usesRequestContext && inherited === undefined && !hasReplicas(config)) {
      return work();
    }

    const overrides = known ?? new OrmOverrides(config);
    overridesOf.set(config, overrides);

    return overrides.run(current => (current === undefined || current === inherited ? this.get(name) : current), work);
  }

  /**
   * In nobody else's context: the library may have been loaded in a request, which an executor then runs in forever. Nor in this one, or
   * `fork()` would ask it for the EntityManager that is being made; nor in a transaction, whose flush mode it would set.
   */
  #make(origin: EntityManager | undefined): EntityManager | undefined {
    if (origin === undefined) {
      return undefined;
    }

    const overrides = overridesOf.get(origin.config);
    const cloneEventManager = this.#subscriber !== undefined;
    const make = () => origin.fork({ useContext: true, disableContextResolution: true, cloneEventManager });
    const fork = without(TransactionContext, () => {
      return without(RequestContext, () => overrides?.run(() => undefined, make) ?? make());
    });
    if (this.#subscriber !== undefined) {
      fork.getEventManager().registerSubscriber(this.#subscriber);
    }
    this.set(origin.name, fork);

    return fork;
  }
}

/** The forks of one handler, outside of all transactions. */
export class HandlerForks<Em extends EntityManager> extends ForksOnDemand implements LazyEm<Em> {
  handlerEnded?: () => void;
  /** Code that the handler has set off keeps its context after the handler's slot is free. */
  isRunning = true;
  readonly origin: Em;

  /** @param context further ORMs that the handler may use */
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

/** Whether the calling code is part of a running handler of this ORM. False in a request context that the handler has entered. */
export function isInHandlerOf(em: EntityManager): boolean {
  const forks = RequestContext.currentRequestContext()?.map;

  return (
    forks instanceof HandlerForks && forks.isRunning && (forks.origin as EntityManager).getDriver() === em.getDriver()
  );
}

/** Calls a `context` option in an empty `RequestContext`, to see whether it looks there and what it finds elsewhere. */
function probe(context: (name: string) => EntityManager | undefined, name: string) {
  let usesRequestContext = false;
  const empty = { get: () => void (usesRequestContext = true) } as unknown as Map<string, EntityManager>;
  const inherited = storageOf(RequestContext).run(new RequestContext(empty), () => context(name)) ?? undefined;

  return { inherited, usesRequestContext };
}

function storageOf(context: object): Context['storage'] {
  return (context as Context).storage;
}

/** Runs `work` as if nobody had entered the context. */
function without<T>(context: object, work: () => T): T {
  const storage = storageOf(context);

  return storage.getStore() === undefined ? work() : storage.run(undefined, work);
}
