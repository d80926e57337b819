// Runs a RabbitMQ consumer of 1.4.0, which stores this many messages as dead letters, and then exits.
import type * as Library from '../faults/matrix/worker/library.ts';
import { closeOrm, openOrm, type Driver } from '../support/orm.ts';
import { until } from '../support/until.ts';

const [library, driver, dbName, url, total] = process.argv.slice(2) as [string, Driver, ...string[]];
const { jobEntities, Jobs, PermanentError, rabbitmq } = (await import(library)) as typeof Library;

const orm = await openOrm(driver, jobEntities, { dbName: dbName! });
const logger = { info: () => {}, warn: () => {}, error: () => {} };
const jobs = new Jobs({ orm, logger, notifications: false });
const ids: string[] = [];
const source = { queue: 'billing', keepDeadLetters: true };
const consumer = await rabbitmq({ url: url!, logger }).consume(jobs, source, async (_, { id }) => {
  ids.push(id);
  throw new PermanentError('a bad deployment');
});

await until(() => ids.length === Number(total));
await until(async () => (await jobs.inbox.get(ids.at(-1)!, 'billing')) !== null);
await consumer.stop();
await closeOrm(orm);
