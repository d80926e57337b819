// Runs a RabbitMQ consumer of 1.4.0, which rejects or handles this many messages, and prints their ids.
import type * as Library from '../faults/matrix/worker/library.ts';
import { closeOrm, openOrm, type Driver } from '../support/orm.ts';
import { until } from '../support/until.ts';

const [library, driver, dbName, url, mode, total] = process.argv.slice(2) as [string, Driver, ...string[]];
const { jobEntities, Jobs, PermanentError, rabbitmq } = (await import(library)) as typeof Library;

const orm = await openOrm(driver, jobEntities, { dbName: dbName! });
const logger = { info: () => {}, warn: () => {}, error: () => {} };
const jobs = new Jobs({ orm, logger, notifications: false });
const ids: string[] = [];
const source = { queue: 'billing', keepDeadLetters: true };
const consumer = await rabbitmq({ url: url!, logger }).consume(jobs, source, async (_, { id }) => {
  ids.push(id);
  if (mode === 'reject') throw new PermanentError('a bad deployment');
});

await until(() => ids.length === Number(total));
if (mode === 'reject') await until(async () => (await jobs.inbox.get(ids.at(-1)!, 'billing')) !== null);
await consumer.stop();
await closeOrm(orm);
console.log(ids.join());
