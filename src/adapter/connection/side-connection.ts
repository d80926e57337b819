import type { EntityManager } from '@mikro-orm/core';
import { msBetween, uptime } from '../../core/basics/clock.ts';
import { settlesWithin } from '../../core/loops/waiting.ts';
import { hasPlainOptions, ormClientOf, ormConnectionOf, type OrmConnection } from '../drivers/mikro-orm.ts';
import { beforeClose } from '../patches/before-close.ts';
import { logSideFailure } from '../patches/side-logins.ts';
import type { Row, Statement } from '../sql/statement.ts';
import { runOn } from './run.ts';

/** A read can wait forever: behind an `alter table` that waits for the caller's transaction. */
const timeoutMs = 5000;
/** After a failover, an old connection may lead to a replica that lags. */
const maxAgeMs = 60_000;

/** Keyed by the ORM's client, because a reopened ORM may have other settings. */
const sides = new WeakMap<object, SideConnection>();

/**
 * Reads the committed rows for a transaction that has an old snapshot, through one connection outside the pool. The pool
 * is no alternative: all its connections may be waiting for that transaction's locks.
 *
 * @returns null if there is no such connection, or the read has failed
 */
export async function readAside(em: EntityManager, statement: Statement): Promise<Row[] | null> {
  const main = ormConnectionOf(em);
  // If the application supplies its own Kysely or knex, the ORM's options needn't describe its database.
  if (!hasPlainOptions(em)) {
    return null;
  }

  const client = ormClientOf(main);
  const side = sides.get(client) ?? new SideConnection(em, main);
  sides.set(client, side);

  return side.read(statement);
}

interface Opened {
  readonly connection: OrmConnection;
  readonly at: number;
  /** Reads take turns, so that the pool of `connection` opens only one. */
  last: Promise<unknown>;
}

class SideConnection {
  readonly #em: EntityManager;
  readonly #main: OrmConnection;
  #opened: Opened | undefined;
  #isClosed = false;

  constructor(em: EntityManager, main: OrmConnection) {
    this.#em = em.fork({ disableContextResolution: true });
    this.#main = main;
    beforeClose(em, async () => {
      this.#isClosed = true;
      await settlesWithin(this.#discard(this.#opened), timeoutMs);
    });
  }

  async read(statement: Statement): Promise<Row[] | null> {
    if (this.#isClosed) {
      return null;
    }

    const opened = this.#open();
    const read = opened.last
      .then(() => this.#send(opened.connection, statement))
      .catch((error: unknown) => {
        logSideFailure(this.#em, 'read', error);
        return null;
      });
    opened.last = read;
    const rows = (await settlesWithin(read, timeoutMs)) ? await read : null;
    if (rows === null) {
      void this.#discard(opened);
    }

    return rows;
  }

  #open(): Opened {
    if (this.#opened !== undefined && msBetween(this.#opened.at, uptime.now()) > maxAgeMs) {
      void this.#discard(this.#opened);
    }

    return (this.#opened ??= {
      connection: new this.#main.constructor(this.#em.config, this.#main.options, 'read'),
      at: uptime.now(),
      last: Promise.resolve(),
    });
  }

  /** MikroORM's driver takes a client in the place of a transaction. */
  async #send(connection: OrmConnection, statement: Statement): Promise<Row[]> {
    await connection.ensureConnection();
    const client = connection.getClient?.() ?? {
      client: Object.assign(Object.create(connection.getKnex!().client) as object, { transacting: true }),
    };

    return runOn(this.#em, client, null)(statement);
  }

  /** Closes it after its pending reads. Never rejects: a connection that can't be closed is broken already. */
  async #discard(opened: Opened | undefined): Promise<void> {
    if (opened !== undefined && opened === this.#opened) {
      this.#opened = undefined;
      await opened.last.then(() => opened.connection.close()).catch(() => null);
    }
  }
}
