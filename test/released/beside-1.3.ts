// Runs with 1.3.0 on a database with stored dead letters: runs a job, replays both messages, and gets one redelivered.
import type * as Library from '../../src/index.ts';
import { closeOrm, openOrm, type Driver } from '../support/orm.ts';

const [library, driver, dbName, consumer, redelivered] = process.argv.slice(2) as [
  string,
  Driver,
  string,
  string,
  string,
];
const { defineJob, jobEntities, Jobs } = (await import(library)) as typeof Library;

const orm = await openOrm(driver, jobEntities, { dbName });
const jobs = new Jobs({ orm, notifications: false, unitOfWork: { requestContext: true } });
const book = defineJob<null>()({ name: 'order.book' });
const executor = jobs.executor({ handlers: [jobs.handler(book, () => {})] });
await executor.start();

const { messages } = await jobs.inbox.list();
const replays = [];
for (const { id } of messages) replays.push(await jobs.inbox.replay(id, consumer));
const { outcome } = await jobs.unitOfWork.consume(JSON.parse(redelivered), consumer, async unit => {
  await unit.stage(book.create(null, { id: 'booking' }));
});
const { state } = await jobs.wait('booking', { timeout: '40s' });
const { status } = await jobs.health({ timeout: '1m' });

await executor.stop();
await closeOrm(orm);
console.log(JSON.stringify({ replays, outcome, state, status }));
