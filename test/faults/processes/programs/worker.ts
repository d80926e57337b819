import { setTimeout as delay } from 'node:timers/promises';
import { defineJob, jobEntities, Jobs, type AttemptAbortedError } from '../../../../src/index.ts';
import { openOrm, type Driver, type TestOrm } from '../../../support/orm.ts';
import { runUntilTerminated, shortLease } from './run-until-terminated.ts';

// An executor with a short lease. Each job leaves one row in `effect`, in the transaction that settles it. `held` jobs wait
// for their signal.
const [driver, dbName, name] = process.argv.slice(2) as [Driver, string, string];
const orm = await openOrm(driver, jobEntities, { dbName, pool: { min: 0, max: 10 } });
const jobs = new Jobs({ orm, logger: { info: () => {}, warn: said, error: said } });
const work = defineJob<{ ms: number }>()({ name: 'work' });
const held = defineJob<unknown>()({ name: 'held' });

const executor = jobs.executor({
  handlers: [
    jobs.handler(work, async job => {
      await delay(job.payload.ms);
      await job.transactional(em => leaveEffect(em as never, job));
    }),
    jobs.handler(held, async job => {
      console.log(`began ${job.id} ${job.attempt}`);
      await new Promise<void>(resolve => job.signal.addEventListener('abort', () => resolve(), { once: true }));
      console.log(`aborted ${job.id} ${job.attempt} ${(job.signal.reason as AttemptAbortedError).why}`);
    }),
  ],
  name,
  concurrency: 4,
  pollInterval: 200,
  ...shortLease,
});

await runUntilTerminated(executor, orm);

async function leaveEffect(em: TestOrm['em'], job: { id: string; attempt: number }): Promise<void> {
  await em.execute(`insert into effect (job_id, attempt, worker) values ('${job.id}', ${job.attempt}, '${name}')`);
}

function said(fields: { readonly event: string }): void {
  console.log(`log ${fields.event}`);
}
