import { expect, test } from '@jest/globals';
import pg from 'pg';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { latch } from '../../executor/support/latch.ts';
import { World } from '../../executor/support/world.ts';
import { drivers, mikroOrmMajor } from '../../support/orm.ts';
import { until } from '../../support/until.ts';

const long = defineJob<object>()({ name: 'long' });

if (drivers.includes('postgresql') && mikroOrmMajor === 7) {
  test("the process survives an error on the connection that cancels a handler's statement", async () => {
    const broken = latch();
    class BreakingClient extends pg.Client {
      override query(...args: unknown[]): never {
        if (String(args[0]).includes('pg_cancel_backend')) {
          this.once('end', () => broken.open());
          const cancelAndBreak = `${String(args[0])}, pg_terminate_backend(pg_backend_pid())`;
          // The server's side of the connection closes before the client's.
          return Promise.allSettled([super.query(cancelAndBreak), broken.opened]) as never;
        }
        return super.query(...(args as [string])) as never;
      }
    }
    const world = await World.open('postgresql', { driverOptions: { Client: BreakingClient } } as never);
    const asleep = `select 1 from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep'`;

    try {
      await world.jobs.submit(long.create({}, { id: 'a' }));
      const handler = world.jobs.handler(long, job =>
        job.transactional(async em => void (await em.execute('select pg_sleep(60)'))),
      );
      await world.executor([handler]).start();
      await until(async () => (await world.orm.em.fork().execute(asleep)).length > 0);

      await world.jobs.cancel('a');
      await broken.opened;

      await until(async () => (await world.job('a')).state !== 'running');
      expect(await world.job('a')).toMatchObject({ state: 'cancelled' });
    } finally {
      await world.close();
    }
  });
}
