import {
  RequestContext,
  TransactionContext,
  type EntityManager,
  type EventSubscriber,
  type TransactionEventArgs,
} from '@mikro-orm/core';
import { ormConnectionOf, replicasOf, type OrmConnection } from '../drivers/mikro-orm.ts';

type Stream = AsyncGenerator<unknown, void>;

/** By the EntityManager map of a handler's request context. */
const byContext = new WeakMap<object, HeldConnections>();
const patched = new WeakSet<OrmConnection>();

/**
 * The streams and `em.begin()` transactions of one handler. A suspended handler never reaches the `finally` that would
 * end them. MikroORM 7 (seen up to 7.2.16) has no event for streams, so each connection's `stream` is wrapped.
 */
export class HeldConnections implements EventSubscriber {
  readonly #streams = new Set<Stream>();
  readonly #begun = new Set<EntityManager>();

  /** Call in the handler's request context. @param em the handler's, with an event manager of its own */
  constructor(em: EntityManager) {
    const context = RequestContext.currentRequestContext();
    if (context !== undefined) byContext.set(context.map, this);
    em.getEventManager().registerSubscriber(this);

    for (const connection of [ormConnectionOf(em), ...replicasOf(em)]) {
      HeldConnections.#wrapStream(connection);
    }
  }

  static #wrapStream(connection: OrmConnection): void {
    const stream = connection.stream?.bind(connection);
    if (stream !== undefined && !patched.has(connection)) {
      patched.add(connection);
      connection.stream = (...args) => {
        const held = byContext.get(RequestContext.currentRequestContext()?.map ?? {});
        return held === undefined ? stream(...args) : held.#tracked(stream(...args));
      };
    }
  }

  /** A flush and `em.transactional()` end their transactions themselves. */
  afterTransactionStart({ em }: TransactionEventArgs): void {
    const unitOfWork = em.getUnitOfWork(false);
    const isFlushing = unitOfWork.getChangeSets().length + unitOfWork.getCollectionUpdates().length > 0;
    if (!isFlushing && TransactionContext.getEntityManager(em.name) !== em) this.#begun.add(em);
  }

  beforeTransactionCommit({ em }: TransactionEventArgs): void {
    this.#begun.delete(em);
  }

  beforeTransactionRollback({ em }: TransactionEventArgs): void {
    this.#begun.delete(em);
  }

  /** Errors are ignored, because a broken connection holds nothing. @returns whether a transaction was rolled back */
  async release(): Promise<boolean> {
    await Promise.allSettled([...this.#streams].map(stream => stream.return()));
    const open = [...this.#begun].filter(em => em.isInTransaction());
    await Promise.allSettled(open.map(em => em.rollback()));

    return open.length > 0;
  }

  async *#tracked(stream: Stream): Stream {
    this.#streams.add(stream);
    try {
      yield* stream;
    } finally {
      this.#streams.delete(stream);
    }
  }
}
