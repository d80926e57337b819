import { setImmediate } from 'node:timers/promises';
import { defineJob, Job, jobEntities, Jobs } from '../../../../src/index.ts';
import { openOrm, type Driver } from '../../../support/orm.ts';
import { until } from '../../../support/until.ts';

// A process that every attempt of `poison` kills, without writing to the database.
const [driver, dbName, mode] = process.argv.slice(2) as [Driver, string, string | undefined];
const orm = await openOrm(driver, jobEntities, { dbName });
const jobs = new Jobs({ orm });
const poison = defineJob<unknown>()({ name: 'poison' });
const sane = defineJob<unknown>()({ name: 'sane' });

const executor = jobs.executor({
  handlers: [
    jobs.handler(poison, async job => {
      console.log(`began ${job.attempt}`);
      // Long enough for the executor to claim again.
      for (let read = 0; job.payload === 'late' && read < 20; read++) {
        await jobs.scope('').get(job.id);
        await setImmediate();
      }
      process.exit(1);
    }),
    jobs.handler(sane, () => console.log('sane')),
  ],
  lease: false,
});

await executor.start();
if (mode === 'until drained') {
  await until(async () => (await orm.em.fork().count(Job, { finishedAt: null })) === 0);
  process.exit(0);
}
