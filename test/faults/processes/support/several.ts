import type { EntityManager } from '@mikro-orm/core';
import { afterAll, beforeAll, beforeEach } from '@jest/globals';
import type { Clock } from '../../../../src/core/basics/clock.ts';
import type { RecurringStore } from '../../../../src/core/contracts/recurring-store.ts';
import { jobEntities } from '../../../../src/entities/index.ts';
import { Jobs } from '../../../../src/jobs.ts';
import { Log } from '../../../executor/support/log.ts';
import { adapterOf } from '../../../support/adapter.ts';
import { ManualClock } from '../../../support/builders.ts';
import { createOrm, dbNameOf, dropOrm, openOrm, type Driver, type TestOrm } from '../../../support/orm.ts';

/** One application process: an ORM with its own connections, and everything built on it. */
export interface Host {
  readonly driver: Driver;
  readonly orm: TestOrm;
  readonly jobs: Jobs;
  readonly recurring: RecurringStore;
  readonly log: Log;
}

export interface Several {
  readonly hosts: readonly Host[];
  readonly clock: ManualClock;
}

const tables = ['durable_job_dependency', 'durable_job_attempt', 'durable_job', 'durable_executor', 'durable_job_queue', 'durable_job_key', 'durable_job_step', 'durable_recurring_job', 'durable_idempotency_claim', 'durable_job_audit', 'durable_job_statistics']; // prettier-ignore

/** Several hosts on one database shared by a describe block. Each test starts empty. SQLite uses one file. */
export function useSeveral(driver: Driver, count: number, given: { readonly clock?: Clock } = {}): Several {
  const hosts: Host[] = [];
  const clock = new ManualClock();

  beforeAll(async () => {
    const first = await createOrm(driver, jobEntities, { file: true });
    hosts.push(hostOn(driver, first, given.clock ?? clock));
    while (hosts.length < count) {
      hosts.push(hostOn(driver, await openOrm(driver, jobEntities, { dbName: dbNameOf(first) }), given.clock ?? clock));
    }
  });
  beforeEach(async () => {
    clock.reset();
    for (const { log } of hosts) log.entries.length = 0;
    for (const table of tables) await hosts[0]!.orm.em.fork().execute(`delete from ${table}`);
  });
  afterAll(() => dropOrm(hosts[0]!.orm));

  return { hosts, clock };
}

export function hostOn(driver: Driver, orm: TestOrm, clock: Clock): Host {
  const log = new Log();

  return {
    driver,
    orm,
    log,
    jobs: new Jobs({ orm, clock, logger: log }),
    recurring: adapterOf(orm.em as EntityManager, clock, { logger: log }).stores.recurring,
  };
}
