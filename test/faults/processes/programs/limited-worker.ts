import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { jobEntities, Jobs, type RunningJob } from '../../../../src/index.ts';
import { openOrm, type Driver } from '../../../support/orm.ts';
import { apiJobs, posting, report, tenantJobs, type Payload } from '../support/limited-jobs.ts';
import { runUntilTerminated, shortLease } from './run-until-terminated.ts';

// An executor of jobs with limits. After SIGUSR2, the next job that has a limit runs until its signal is aborted.
const [driver, dbName] = process.argv.slice(2) as [Driver, string];
const orm = await openOrm(driver, jobEntities, { dbName, pool: { min: 0, max: 10 } });
const jobs = new Jobs({ orm, logger: { info: () => {}, warn: () => {}, error: () => {} } });
let holdsNext = false;
process.on('SIGUSR2', () => (holdsNext = true));

const executor = jobs.executor({
  handlers: [...tenantJobs, ...apiJobs, posting, report].map(({ definition }) => jobs.handler(definition, handle)),
  concurrency: 6,
  pollInterval: 100,
  ...shortLease,
  // Limits must also hold if a busy machine makes a live executor lose its lease.
  lease: 3000,
});

await runUntilTerminated(executor, orm);

async function handle({ id, name, attempt, payload, signal }: RunningJob<Payload, unknown>): Promise<void> {
  if (holdsNext && name !== report.definition.name) {
    holdsNext = false;
    console.log(`holding ${id} ${attempt}`);
    if (!signal.aborted) await once(signal, 'abort');
    signal.throwIfAborted();
  }

  await delay(payload.ms);
  if (payload.failsOnce && attempt === 1) throw new Error('the first attempt fails');
}
