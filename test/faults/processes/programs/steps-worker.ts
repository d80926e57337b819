import fs from 'node:fs';
import { Jobs } from '../../../../src/index.ts';
import { openOrm, type Driver } from '../../../support/orm.ts';
import { trailSchema } from '../../../support/trail.entity.ts';
import { until } from '../../../support/until.ts';
import { checkoutHandler } from '../support/checkout-workflow.ts';
import { entities, importHandler } from '../support/import-job.ts';
import { runUntilTerminated } from './run-until-terminated.ts';

export type Fault = keyof typeof faults;

// Runs imports and checkouts, but no members. It prints each place that it passes, and causes a fault at one of them.
const [driver, dbName, fault, faultyPlace] = process.argv.slice(2) as [Driver, string, Fault, string];
const orm = await openOrm(driver, [...entities, trailSchema], { dbName });
const log = ({ event }: { readonly event: string }) => say(`log ${event}`);
const jobs = new Jobs({ orm, logger: { info: log, warn: log, error: log } }) as Jobs;

const faults = {
  kill: () => process.kill(process.pid, 'SIGKILL'),
  'kill before the commit': () => (diesBeforeCommit = true),
  'kill after the commit': () => (diesAfterCommit = true),
  freeze: () => process.kill(process.pid, 'SIGSTOP'),
  'await SIGTERM': () => until(() => isTerminated),
};
let [diesBeforeCommit, diesAfterCommit] = [false, false];
orm.em.getEventManager().registerSubscriber({
  beforeTransactionCommit: () => void (diesBeforeCommit && faults.kill()),
  afterTransactionCommit: () => void (diesAfterCommit && faults.kill()),
});
let isTerminated = false;
// `runUntilTerminated` has called stop() by the next turn.
process.once('SIGTERM', () => setImmediate(() => (isTerminated = true)));

const at = (place: string) => {
  say(`at ${place}`);
  return place === faultyPlace && faults[fault]();
};
const handlers = [importHandler(jobs, at), checkoutHandler(jobs, at)];
// Without a lease, each start recovers the jobs of the previous process at once.
await runUntilTerminated(jobs.executor({ handlers, ...(fault !== 'freeze' && { lease: false }) }), orm);

/** Written before it returns, because the process may be killed next. */
function say(line: string): void {
  fs.writeSync(1, `${line}\n`);
}
