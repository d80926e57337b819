import { defineJob, jobEntities, Jobs } from '../../../src/index.ts';
import { runUntilTerminated, shortLease } from '../../faults/processes/programs/run-until-terminated.ts';
import { openOrm } from '../../support/orm.ts';
import { brokerAt } from './broker-at.ts';

// For each message, writes a row and stages a job, whose effect is another row.
const [dbName, url] = process.argv.slice(2) as [string, string];
const orm = await openOrm('postgresql', jobEntities, { dbName, pool: { min: 0, max: 20 } });
const jobs = new Jobs({ orm, unitOfWork: { lease: '2s', busyCheckEvery: '100ms' } });
const pack = defineJob<{ order: number }>()({ name: 'pack', onInterrupt: 'requeue', maxAttempts: 100 });
const executor = jobs.executor({
  handlers: [
    jobs.handler(pack, job =>
      job.transactional(async em => void (await em.execute(`insert into parcel values (${job.payload.order})`))),
    ),
  ],
  concurrency: 8,
  ...shortLease,
});

const consumer = await brokerAt(url).consume(jobs, async (unit, message) => {
  const { order } = JSON.parse(message.content) as { order: number };
  await (unit.em as typeof orm.em).execute(`insert into received ("order") values (${order})`);
  await unit.stage(pack.create({ order }));
});
await runUntilTerminated(
  { start: () => executor.start(), stop: () => consumer.stop().then(() => executor.stop()) },
  orm,
);
