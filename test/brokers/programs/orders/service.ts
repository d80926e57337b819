// What the API, the worker and the remote service have in common.
import fs from 'node:fs';
import { Jobs, type JobDefinition } from '../../../../src/index.ts';
import { shortLease } from '../../../faults/processes/programs/run-until-terminated.ts';
import { openOrm, type Driver } from '../../../support/orm.ts';
import { Effect, entities } from './model.ts';

export interface Settings {
  readonly driver: Driver;
  readonly dbName: string;
  readonly url: string;
  readonly hasShortLeases: boolean;
  /** For each crash point, the order id from which on it kills the process. */
  readonly crashes: Readonly<Record<string, number>>;
}

export const { driver, dbName, url, hasShortLeases, crashes } = JSON.parse(process.argv[2]!) as Settings;
export const orm = await openOrm(driver, entities, { dbName });
export const jobs = new Jobs({ orm, ...(hasShortLeases && { unitOfWork: { lease: '3s' } }) });

/** The process kills itself, because a signal from the test could arrive while it is idle. */
export function crashPoint(name: string, orderId: number): void {
  if (orderId < (crashes[name] ?? Infinity)) return;

  fs.writeSync(process.stdout.fd, `crash: ${name}\n`);
  process.kill(process.pid, 'SIGKILL');
}

/** Each job writes one effect, named after its definition. */
export function executorOf(...definitions: Array<JobDefinition<{ orderId: number }, { orderId: number }>>) {
  const handlers = definitions.map(definition =>
    jobs.handler(definition, job =>
      job.transactional(async em => {
        await em.insert(Effect, { name: definition.name, ...job.payload });
        crashPoint("after a job's write", job.payload.orderId);
      }),
    ),
  );

  return jobs.executor({ handlers, ...(hasShortLeases && shortLease) });
}
