import type { EntityManager } from '@mikro-orm/core';
import type { Logger } from '../../core/basics/logger.ts';
import { freeLostConnections } from './free-lost-connections.ts';
import { JointTransactions } from './joint-transactions.ts';
import type { PreparedStatements } from './prepared-statements.ts';
import { runOn, runOnceBegun } from './run.ts';
import type { Row, Run } from '../sql/session.ts';
import type { DatabaseSetup, SqlDialect } from '../sql/dialect.ts';
import type { Statement } from '../sql/statement.ts';
import type { Tables } from '../sql/tables.ts';

/** The ORM's connections, as both majors have them; without an EntityManager's events, as nothing is flushed. */
interface Connections {
  transactional<T>(work: (transaction: unknown) => Promise<T>, options: object): Promise<T>;
  /** What is beneath: another one when the ORM was closed and opened again. */
  getClient?(): object;
  getKnex?(): object;
}

/** What the library's own sessions have in common: how their statements and transactions reach the database. */
export class OwnConnections {
  readonly em: EntityManager;
  readonly dialect: SqlDialect;
  readonly prepared: PreparedStatements | null;
  readonly logger: Logger | undefined;
  /** Where there is one writer; by its client, as what waits for a closed one may wait forever. */
  readonly #joint = new WeakMap<object, JointTransactions>();
  /** By client, too: another one may have another `search_path`. */
  readonly #located = new WeakMap<object, Map<Tables, Tables>>();
  #setup: DatabaseSetup | undefined;

  constructor(em: EntityManager, dialect: SqlDialect, prepared: PreparedStatements | null, logger?: Logger) {
    this.em = em;
    this.dialect = dialect;
    this.prepared = prepared;
    this.logger = logger;
  }

  /** Asks until it is answered, then keeps the answer; not the question, as that may wait for a closed client forever. */
  async setup(): Promise<DatabaseSetup> {
    // Each time: an ORM that was closed and opened again has another client.
    await freeLostConnections(this.em);
    this.#setup ??= await this.dialect.setup(statement => this.run(statement));

    return this.#setup;
  }

  /** Asks until they are all there, then keeps the answer. */
  async locate(tables: Tables, run: Run): Promise<Tables> {
    const known = this.#located.get(this.#client) ?? new Map<Tables, Tables>();
    this.#located.set(this.#client, known);

    const located = known.get(tables) ?? (await this.dialect.locate(run, tables));
    if (located.job !== tables.job) {
      known.set(tables, located);
    }

    return located;
  }

  /** @param begun called when there is a connection */
  run(statement: Statement, begun?: () => void): Promise<Row[]> {
    const run =
      begun === undefined ? runOn(this.em, undefined, this.prepared) : runOnceBegun(this.em, begun, this.prepared);

    return run(statement);
  }

  transaction<T>(work: (run: Run) => Promise<T>, setup: DatabaseSetup, begun: () => void = () => {}): Promise<T> {
    return this.dialect.hasOneWriter
      ? this.#jointTransactions(setup).run(work, begun)
      : this.#transactionAlone(work, setup, begun);
  }

  #transactionAlone<T>(work: (run: Run) => Promise<T>, setup: DatabaseSetup, begun?: () => void): Promise<T> {
    return this.#connections.transactional(
      async transaction => {
        begun?.();
        return this.dialect.transaction(runOn(this.em, transaction, this.prepared), work, setup);
      },
      { ...this.dialect.transactionOptions },
    );
  }

  #jointTransactions(setup: DatabaseSetup): JointTransactions {
    const client = this.#client;
    const joint = this.#joint.get(client) ?? new JointTransactions(work => this.#transactionAlone(work, setup));
    this.#joint.set(client, joint);

    return joint;
  }

  get #client(): object {
    const connections = this.#connections;
    return (connections.getClient ?? connections.getKnex)!.call(connections);
  }

  get #connections(): Connections {
    return this.em.getConnection('write') as unknown as Connections;
  }
}
