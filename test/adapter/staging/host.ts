import { afterAll, beforeAll, beforeEach } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/core';
import type { Options } from '@mikro-orm/postgresql';
import { jobEntities } from '../../../src/entities/index.ts';
import { Jobs } from '../../../src/jobs.ts';
import type { JobsOptions } from '../../../src/jobs-options.ts';
import { ManualClock } from '../../support/builders.ts';
import { untilBlocked as untilSessionsWait } from '../../support/lock-waits.ts';
import {
  createOrm,
  dbNameOf,
  dropOrm,
  openOrm,
  type CreateOptions,
  type Driver,
  type TestOrm,
} from '../../support/orm.ts';
import { orderSchema } from './order.ts';

/** An application with business rows, jobs, and a log of its ORM's statements. */
export interface Host {
  readonly driver: Driver;
  readonly orm: TestOrm;
  readonly jobs: Jobs;
  readonly clock: ManualClock;
  /** Every statement so far, begin and commit included. */
  readonly statements: readonly string[];
}

export interface HostOptions extends CreateOptions {
  readonly entities?: Options['entities'];
  readonly jobsOptions?: Partial<JobsOptions<EntityManager>>;
}

/** Creates a host on a fresh database. Pass its `orm` to `dropOrm` afterwards. */
export async function createHost(driver: Driver, options: HostOptions = {}): Promise<Host> {
  const { entities = [orderSchema, ...jobEntities], jobsOptions, ...ormOptions } = options;
  const statements: string[] = [];

  return hostOn(driver, await createOrm(driver, entities, logged(statements, ormOptions)), statements, jobsOptions);
}

/** Simulates another process: separate connections to the database of `first`. */
export async function openHost(first: Host, options: Omit<HostOptions, 'file' | 'createSchema'> = {}): Promise<Host> {
  const { entities = [orderSchema, ...jobEntities], jobsOptions, ...ormOptions } = options;
  const statements: string[] = [];
  const orm = await openOrm(first.driver, entities, {
    ...logged(statements, ormOptions),
    dbName: dbNameOf(first.orm),
  });

  return hostOn(first.driver, orm, statements, jobsOptions);
}

/** A host whose database the tests of a block share; each test finds it empty. */
export function useHost(driver: Driver, options: HostOptions = {}): Host {
  let current: Host;
  beforeAll(async () => void (current = await createHost(driver, options)));
  beforeEach(() => empty(current));
  afterAll(() => dropOrm(current.orm));

  return {
    driver,
    get orm() {
      return current.orm;
    },
    get jobs() {
      return current.jobs;
    },
    get clock() {
      return current.clock;
    },
    get statements() {
      return current.statements;
    },
  };
}

/** The statements that the ORM sent while `work` ran. */
export async function sentDuring(host: Host, work: () => Promise<unknown>): Promise<readonly string[]> {
  const before = host.statements.length;
  await work();

  return host.statements.slice(before);
}

export async function jobIds({ orm }: Pick<Host, 'orm'>): Promise<string[]> {
  return idsIn(orm, 'durable_job');
}

export async function orderIds({ orm }: Pick<Host, 'orm'>): Promise<string[]> {
  return idsIn(orm, 'order_');
}

export async function idsIn(orm: TestOrm, table: string): Promise<string[]> {
  const rows: { id: string }[] = await orm.em
    .fork({ disableContextResolution: true })
    .execute(`select id from ${table} order by id`);

  return rows.map(({ id }) => id);
}

export function untilBlocked({ orm }: Pick<Host, 'orm'>, sessions = 1): Promise<number> {
  return untilSessionsWait(orm, sessions);
}

async function empty({ orm }: Host): Promise<void> {
  for (const table of ['durable_job', 'order_']) {
    await orm.em.fork({ disableContextResolution: true }).execute(`delete from ${table}`);
  }
}

function logged<T extends CreateOptions>(statements: string[], options: T): T {
  const logger = (message: string) => {
    // An earlier commit's notification is sent asynchronously, so it isn't counted.
    if (!message.includes('select pg_notify(')) statements.push(message);
  };

  return { ...options, debug: ['query'], colors: false, logger };
}

function hostOn(
  driver: Driver,
  orm: TestOrm,
  statements: readonly string[],
  jobsOptions?: Partial<JobsOptions<EntityManager>>,
): Host {
  const clock = new ManualClock();

  return { driver, orm, clock, statements, jobs: new Jobs({ orm, clock, ...jobsOptions }) };
}
