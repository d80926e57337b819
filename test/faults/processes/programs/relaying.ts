import { appendFileSync } from 'node:fs';
import { jobEntities, Jobs, type Transport } from '../../../../src/index.ts';
import { openOrm, type Driver } from '../../../support/orm.ts';
import { runUntilTerminated } from './run-until-terminated.ts';

// A relay whose receiver is a file: a line for each message. A message called `poison` kills the process before it arrives.
const [driver, dbName, file] = process.argv.slice(2) as [Driver, string, string];
const orm = await openOrm(driver, jobEntities, { dbName });
const jobs = new Jobs({ orm, logger: { info: () => {}, warn: console.log, error: console.log } });
const transport: Transport = {
  publish: async messages => {
    if (messages.some(({ name }) => name === 'poison')) process.kill(process.pid, 'SIGKILL');
    appendFileSync(file, messages.map(({ id }) => `${id}\n`).join(''));
  },
};

await runUntilTerminated(
  jobs.relay({ transport, batchSize: 50, timeout: '200ms', pollInterval: '100ms', maxFailures: 16 }),
  orm,
);
