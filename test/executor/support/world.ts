import type { EntityManager } from '@mikro-orm/postgresql';
import { systemClock, type Clock } from '../../../src/core/basics/clock.ts';
import { EventStream } from '../../../src/core/events/event-stream.ts';
import type { HostEnvironment } from '../../../src/core/contracts/executor-contract.ts';
import type { ExecutorOptions } from '../../../src/core/attempts/executor-options.ts';
import type { RegisteredHandler } from '../../../src/core/attempts/handler.ts';
import type { IdempotencyStore } from '../../../src/core/contracts/idempotency-store.ts';
import type { JobSnapshot } from '../../../src/core/job/snapshot.ts';
import { jobEntities } from '../../../src/entities/index.ts';
import { Executor } from '../../../src/executor/executor.ts';
import type { MikroOrmAdapter } from '../../../src/adapter/mikro-orm-adapter.ts';
import { Jobs } from '../../../src/jobs.ts';
import { adapterOf } from '../../support/adapter.ts';
import {
  createOrm,
  dbNameOf,
  dropOrm,
  openOrm,
  type CreateOptions,
  type Driver,
  type TestOrm,
} from '../../support/orm.ts';
import { Log } from './log.ts';
import { Note, noteSchema } from './note.entity.ts';
import { tapped, type Taps } from './tap.ts';

export const entities = [...jobEntities, noteSchema];

export interface WorldOptions extends CreateOptions {
  readonly clock?: Clock;
}

/** An application on its own database: an ORM, its Jobs, and executors that stop with the test. */
export class World {
  readonly driver: Driver;
  readonly orm: TestOrm;
  readonly clock: Clock;
  readonly log = new Log();
  /** The executors' events; those of `jobs` are in `jobs.events`. */
  readonly events = new EventStream(this.log);
  readonly jobs: Jobs<EntityManager>;
  readonly idempotency: IdempotencyStore;
  readonly #adapter: MikroOrmAdapter<EntityManager>;
  readonly #executors: Array<Executor<EntityManager>> = [];

  constructor(driver: Driver, orm: TestOrm, clock: Clock) {
    this.driver = driver;
    this.orm = orm;
    this.clock = clock;
    // Executors in one process are notified directly; a LISTEN connection would cause an extra poll when it connects.
    this.jobs = new Jobs({ orm, clock, logger: this.log, notifications: false });
    this.#adapter = adapterOf<EntityManager>(orm.em as never, clock, { logger: this.log });
    this.idempotency = this.#adapter.stores.idempotency;
  }

  static async open(driver: Driver, { clock = systemClock, ...options }: WorldOptions = {}): Promise<World> {
    // Enough for every executor here, so that none warns. A memory database of SQLite has one connection.
    const pool = driver === 'sqlite' ? {} : { pool: { min: 0, max: 20 } };
    return new World(driver, await createOrm(driver, entities, { ...pool, ...options }), clock);
  }

  /** The same database seen by another process: an ORM and a store of its own. SQLite: only with `file: true`. */
  async another(): Promise<World> {
    return new World(this.driver, await openOrm(this.driver, entities, { dbName: dbNameOf(this.orm) }), this.clock);
  }

  /** Without a lease, unless the options give one: what is left running is recovered at the next start. */
  executor(
    handlers: ReadonlyArray<RegisteredHandler<EntityManager>>,
    options: ExecutorOptions = {},
    taps: Taps = {},
    events = this.events,
  ): Executor<EntityManager> {
    const { environment: real, stores } = this.#adapter;
    const inTransaction = taps.settleInTransaction === undefined ? {} : { settle: taps.settleInTransaction };
    const environment: HostEnvironment<EntityManager> = {
      check: () => real.check(),
      hasOpenTransaction: em => real.hasOpenTransaction(em),
      refuseTransaction: (em, operation, advice) => real.refuseTransaction(em, operation, advice),
      run: (work, abandoned) => real.run(work, abandoned),
      runLazily: async (work, abandoned) => {
        const result = await real.runLazily(work, abandoned);
        await taps.afterHandler?.();

        return result;
      },
      stepMode: (...args) => real.stepMode(...args),
      resolvesTo: (...args) => real.resolvesTo(...args),
      transactional: (em, work, settle, cut) => {
        const settleTapped: typeof settle = (store, result) => settle(tapped(store, inTransaction), result);
        const call = () => real.transactional(em, work, settleTapped, cut);
        return taps.transactional === undefined ? call() : taps.transactional(call);
      },
    };
    const store = tapped(this.jobs.store, taps);
    const { recurring } = stores;
    const idempotency = tapped(this.idempotency, taps);
    const executor = new Executor<EntityManager>(
      {
        store,
        recurring,
        idempotency,
        environment,
        stage: (em, all) => this.jobs.stage(em as EntityManager, all),
        clock: this.clock,
        logger: this.log,
        events,
        random: () => 0.5,
      },
      handlers,
      { lease: false, ...options },
    );

    this.#executors.push(executor);
    return executor;
  }

  async job(id: string): Promise<JobSnapshot> {
    const job = await this.jobs.scope('').get(id);
    if (job === null) {
      throw new Error(`There is no job ${id}.`);
    }

    return job;
  }

  async notes(): Promise<string[]> {
    const notes = await this.orm.em.fork().find(Note, {}, { orderBy: { id: 'asc' } });
    return notes.map(({ id }) => id);
  }

  async close(): Promise<void> {
    await Promise.all(this.#executors.map(executor => executor.stop()));
    await dropOrm(this.orm);
  }
}
