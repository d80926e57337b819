import fs from 'node:fs';
import { Jobs } from '../../../src/index.ts';
import { openOrm, type Driver } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { entities, importHandler, type Place } from '../support/import-job.ts';
import { runUntilTerminated } from './run-until-terminated.ts';

export type Fault = keyof typeof faults;

// Runs imports, but not their members. It prints each place that it passes, and causes a fault at one of them.
const [driver, dbName, fault, faultyPlace] = process.argv.slice(2) as [Driver, string, Fault, Place];
const orm = await openOrm(driver, entities, { dbName });
const log = ({ event }: { readonly event: string }) => say(`log ${event}`);
const jobs = new Jobs({ orm, logger: { info: log, warn: log, error: log } }) as Jobs;

const faults = {
  kill: () => process.kill(process.pid, 'SIGKILL'),
  'kill after the commit': () => (diesAfterCommit = true),
  freeze: () => process.kill(process.pid, 'SIGSTOP'),
  'await SIGTERM': () => until(() => isTerminated),
};
let diesAfterCommit = false;
orm.em.getEventManager().registerSubscriber({ afterTransactionCommit: () => void (diesAfterCommit && faults.kill()) });
let isTerminated = false;
// `runUntilTerminated` has called stop() by the next turn.
process.once('SIGTERM', () => setImmediate(() => (isTerminated = true)));

const handler = importHandler(jobs, place => {
  say(`at ${place}`);
  return place === faultyPlace && faults[fault]();
});
// Without a lease, each start recovers the jobs of the previous process at once.
await runUntilTerminated(jobs.executor({ handlers: [handler], ...(fault !== 'freeze' && { lease: false }) }), orm);

/** Written before it returns, because the process may be killed next. */
function say(line: string): void {
  fs.writeSync(1, `${line}\n`);
}
