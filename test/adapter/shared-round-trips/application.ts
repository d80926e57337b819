// An application on PostgreSQL. By default it has no subscriber, hook or query log, which may prevent shared round trips.
import { afterAll, afterEach, beforeAll, beforeEach } from '@jest/globals';
import { defineEntity, p } from '@mikro-orm/core';
import type { EntityManager } from '@mikro-orm/postgresql';
import pg from 'pg';
import { defineJob, jobEntities, Jobs, type Unit } from '../../../src/index.ts';
import { Log } from '../../executor/support/log.ts';
import { PostgresProxy } from '../../faults/outages/support/postgres-proxy.ts';
import { countLockWaits, untilBlocked } from '../../support/lock-waits.ts';
import { closeOrm, createOrm, dbNameOf, dropOrm, openOrm, postgresUrl } from '../../support/orm.ts';
import type { OrmOptions, TestOrm } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { aMessage } from '../../unit-of-work/world.ts';

export class Account {
  id!: string;
  balance!: number;
}

export class Note {
  id!: string;
  text!: string;
}

/** Has a concurrency check. */
export class Contract {
  id!: string;
  text!: string;
}

/** Has a column that the database fills. */
export class Ticket {
  id!: string;
  number?: number;
}

/** Its entity hooks add their names to `calls`. */
export class Hooked {
  id!: string;
  balance!: number;
  calls?: string[];
}

const id = () => p.text().primary();
const entities = [
  defineEntity({ class: Account, tableName: 'account', properties: { id, balance: p.integer() } }),
  defineEntity({ class: Note, tableName: 'note', properties: { id, text: p.text() } }),
  defineEntity({ class: Contract, tableName: 'contract', properties: { id, text: p.text().concurrencyCheck() } }),
  defineEntity({ class: Ticket, tableName: 'ticket', properties: { id, number: p.integer().defaultRaw('6 * 7') } }),
  defineEntity({
    class: Hooked,
    tableName: 'hooked',
    properties: { id, balance: p.integer() },
    hooks: {
      afterCreate: [({ entity }) => void (entity as Hooked).calls?.push('afterCreate')],
      afterUpdate: [({ entity }) => void (entity as Hooked).calls?.push('afterUpdate')],
    },
  }),
  ...jobEntities,
];

export const task = defineJob<object>()({ name: 'task', maxAttempts: 1 });
/** Its timeout leaves time for its statement to arrive, even on a loaded machine. */
export const hurriedTask = defineJob<object>()({ name: 'hurried', maxAttempts: 1, timeout: '1s' });
export const declined = new Error('declined');
export const kinds = ['a message', 'job.transactional()'] as const;

export type Kind = (typeof kinds)[number];
export type Work = (em: EntityManager) => unknown;

export interface Ending {
  readonly isCommitted: boolean;
  readonly error?: unknown;
}

/** Each test starts with the account `a`, whose balance is 100 and must not be negative. Its message or job is `it`. */
export class Application {
  orm!: TestOrm;
  jobs!: Jobs<EntityManager>;
  #admin!: TestOrm;
  #cleanups!: AsyncDisposableStack;

  /** Registers the hooks that set up and reset the database. */
  constructor() {
    let plainJobs: Jobs<EntityManager>;
    let plainOrm: TestOrm;

    beforeAll(async () => {
      this.#admin = await createOrm('postgresql', entities);
      for (const table of ['account', 'hooked']) {
        await this.sql(`alter table ${table} add constraint ${table}_covered check (balance >= 0)`);
      }
      await this.sql('create table deferred (id int constraint deferred_id unique deferrable initially deferred)');
      plainOrm = await openOrm('postgresql', entities, { dbName: dbNameOf(this.#admin) });
      plainJobs = jobsOn(plainOrm);
    });
    beforeEach(async () => {
      [this.orm, this.jobs, this.#cleanups] = [plainOrm, plainJobs, new AsyncDisposableStack()];
      const tables = 'account note contract ticket hooked durable_job durable_inbox_message durable_outbox_message';
      await this.sql(`${tables.replaceAll(/\w+/g, 'delete from $&;')} insert into account values ('a', 100)`);
    });
    afterEach(() => this.#cleanups.disposeAsync());
    afterAll(() => dropOrm(this.#admin));
  }

  get url(): string {
    return Object.assign(new URL(postgresUrl()), { pathname: dbNameOf(this.#admin) }).href;
  }

  /** Uses an ORM with these options for the rest of the test. */
  async configure(options: OrmOptions, beforeJobs = (_: TestOrm) => {}): Promise<void> {
    const orm = await openOrm('postgresql', entities, { ...options, dbName: dbNameOf(this.#admin) });
    this.orm = this.#cleanups.adopt(orm, closeOrm);
    beforeJobs(orm);
    this.jobs = jobsOn(orm);
  }

  async proxy(options?: OrmOptions): Promise<PostgresProxy> {
    const proxy = this.#cleanups.adopt(await PostgresProxy.start(), each => each.stop());
    await this.configure({ ...options, port: proxy.port });

    return proxy;
  }

  consume(
    work: (unit: Unit<EntityManager>) => unknown,
    { id = 'it', signal }: { id?: string; signal?: AbortSignal } = {},
  ) {
    return this.jobs.unitOfWork.consume(aMessage({ id }), 'bank', async unit => void (await work(unit)), { signal });
  }

  /** Runs `work` in one of the library's transactions. */
  async run(kind: Kind, work: Work, definition: typeof task | typeof hurriedTask = task): Promise<Ending> {
    if (kind === 'a message') {
      const { outcome, error } = { error: undefined, ...(await this.consume(({ em }) => work(em))) };
      return { isCommitted: outcome === 'processed', error };
    }

    let error: unknown;
    const handler = this.jobs.handler(definition as typeof task, job =>
      job.transactional(async em => void (await work(em))).catch((thrown: unknown) => Promise.reject((error = thrown))),
    );
    await this.jobs.submit(definition.create({}, { id: 'it' }));
    await this.jobs.executor({ handlers: [handler] }).runUntilIdle();

    return { isCommitted: (await this.jobStates()).it === 'succeeded', error };
  }

  /** Runs a statement in another session. */
  sql(query: string): Promise<Array<Record<string, unknown>>> {
    return this.#admin.em.fork({ disableContextResolution: true }).execute(query);
  }

  /** Takes a lock in another session, and returns the function that releases it. */
  async lock(query: string): Promise<() => Promise<void>> {
    const client = this.#cleanups.adopt(new pg.Client(this.url), each => each.end());
    await client.connect();
    await client.query(`begin; ${query}`);

    return async () => void (await client.query('rollback'));
  }

  async untilBlocked(): Promise<void> {
    await untilBlocked(this.#admin);
  }

  untilUnblocked(): Promise<void> {
    return until(async () => (await countLockWaits(this.#admin)) === 0);
  }

  balances(): Promise<Record<string, unknown>> {
    return this.#byId('balance', 'account');
  }

  notes(): Promise<Record<string, unknown>> {
    return this.#byId('text', 'note');
  }

  jobStates(): Promise<Record<string, unknown>> {
    return this.#byId('state', 'durable_job');
  }

  async #byId(column: string, table: string): Promise<Record<string, unknown>> {
    const rows = await this.sql(`select id, ${column} from ${table}`);

    return Object.fromEntries(rows.map(row => [row.id, row[column]]));
  }
}

/** Changes the account `a`, and leaves the write to the final flush. */
export async function deposit(em: EntityManager, amount = 1): Promise<Account> {
  const account = await em.findOneOrFail(Account, 'a');
  account.balance += amount;

  return account;
}

function jobsOn(orm: TestOrm): Jobs<EntityManager> {
  return new Jobs<EntityManager>({ orm, logger: new Log(), unitOfWork: { busyWait: 0 } });
}
