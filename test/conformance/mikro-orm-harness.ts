import type { EntityManager } from '@mikro-orm/core';
import { ManualClock, type Handle, type Harness } from '../../src/conformance/index.ts';
import type { Clock } from '../../src/core/basics/clock.ts';
import { scopeHash } from '../../src/core/job/option-checks.ts';
import type { Check } from '../../src/entities/constraints.ts';
import { jobEntities } from '../../src/entities/index.ts';
import { jobAttemptSchema } from '../../src/entities/job-attempt.entity.ts';
import { jobSchema } from '../../src/entities/job.entity.ts';
import { adapterOf } from '../support/adapter.ts';
import {
  createOrm,
  dbNameOf,
  dropOrm,
  openOrm,
  type CreateOptions,
  type Driver,
  type TestOrm,
} from '../support/orm.ts';

/** A harness on one database, which is emptied for each conformance test, and a function that drops it. */
export interface OpenHarness extends Harness {
  drop(): Promise<void>;
}

const tables = [
  'durable_job_attempt',
  'durable_job_dependency',
  'durable_job',
  'durable_executor',
  'durable_job_queue',
  'durable_recurring_job',
  'durable_idempotency_claim',
  'durable_job_audit',
  'durable_job_statistics',
  'durable_job_key',
  'durable_job_step',
];

/** @param file SQLite only: a file in place of `:memory:`, so that each handle has a connection of its own */
export async function mikroOrmHarness(
  driver: Driver,
  { file = false, ...options }: CreateOptions = {},
  onOpen?: (orm: TestOrm) => Promise<void>,
): Promise<OpenHarness> {
  const orm = await createOrm(driver, jobEntities, { file, ...options });
  await onOpen?.(orm);
  // In memory there is one connection, and the database is in it; other handles share it.
  const isShared = driver === 'sqlite' && !file;
  const others: TestOrm[] = [];

  const another = async (index: number) => {
    if (isShared) return orm;
    if (others[index] === undefined) {
      others[index] = await openOrm(driver, jobEntities, {
        ...options,
        dbName: dbNameOf(orm),
        pool: { min: 0, max: 2 },
      });
      await onOpen?.(others[index]);
    }
    return others[index];
  };

  return {
    name: `${driver}${file ? ' file' : ''}`,
    // The attempt row can't be missing, since the job row describes a running attempt.
    abilities: ['severalHandles', 'deleteJob', 'wakeUp'],
    create: async () => {
      const clock = new ManualClock();
      let opened = 0;
      for (const table of tables) await orm.em.fork().execute(`delete from ${table}`);

      return {
        ...handleOn(orm, clock),
        clock,
        open: async (other: Clock = clock) => handleOn(await another(opened++), other),
        faults: {
          deleteJob: async ({ scope, id }) => {
            const key = [scopeHash(scope), id];
            await orm.em.fork().execute('delete from durable_job_attempt where scope_hash = ? and job_id = ?', key);
            await orm.em.fork().execute('delete from durable_job where scope_hash = ? and id = ?', key);
          },
        },
        close: () => refuseBrokenRows(orm),
      };
    },
    drop: () => dropOrm(orm),
  };
}

/** PostgreSQL's job and attempt tables have no CHECKs, so SQLite's rules are verified after each conformance test. */
async function refuseBrokenRows(orm: TestOrm): Promise<void> {
  for (const { meta } of [jobSchema, jobAttemptSchema]) {
    for (const { name, expression } of meta.checks as Check[]) {
      const broken = await orm.em.fork().execute(`select * from ${meta.tableName} where not (${expression})`);
      if (broken.length > 0) throw new Error(`${name} doesn't hold for ${JSON.stringify(broken[0])}`);
    }
  }
}

function handleOn(orm: TestOrm, clock: Clock): Handle {
  const { jobs: store, ...others } = adapterOf(orm.em as EntityManager, clock).stores;
  return { store, ...others };
}
