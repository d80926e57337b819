import type { MikroORM } from '@mikro-orm/core';
import { MikroORM as LibSqlORM } from '@mikro-orm/libsql';
import { MikroORM as PGliteORM } from '@mikro-orm/pglite';
import * as library from 'mikro-orm-jobs';
import { testJobs } from 'mikro-orm-jobs/testing';
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { bookingSchema, runScenario } from './scenario.ts';

const entities = [bookingSchema, ...library.jobEntities];
const onQuery = (sql: string) => `-- shop\n${sql} /* shop */`;

const drivers: Record<string, () => Promise<MikroORM>> = {
  libSQL: () => LibSqlORM.init({ dbName: 'shop.db', entities }),
  'libSQL with comments': () => LibSqlORM.init({ dbName: ':memory:', entities, onQuery }),
  PGlite: () => PGliteORM.init({ entities }),
};

for (const [name, open] of Object.entries(drivers)) {
  describe(`on ${name}`, () => {
    let orm: MikroORM;
    before(async () => (orm = await open()).schema.refresh());
    after(() => orm.close());

    // First, so that the library's first call finds the only connection taken.
    test('the testing kit runs job.transactional() in an open transaction', async () => {
      const jobs = new library.Jobs({ orm });
      const count = library.defineJob<null>()({ name: 'count' });
      const handler = jobs.handler(count, job => job.transactional(async em => void (await em.count(bookingSchema))));
      const em = orm.em.fork();

      await em.begin();
      await jobs.stage(em, count.create(null));
      const result = await testJobs(jobs)
        .drain({ em, handlers: [handler] })
        .finally(() => em.rollback());

      assert.deepEqual({ ...result }, { succeeded: 1, failed: 0 });
    });

    test('the scenario runs', () => runScenario(library, orm));
  });
}
