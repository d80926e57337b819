// A `broken` consumer dead-letters everything, and a `doomed` one is killed in a callback.
import { jobEntities, Jobs, PermanentError, type LogFields } from '../../../src/index.ts';
import { brokerAt, sourceAt } from '../../brokers/support/topic-clients.ts';
import { openOrm, type Driver, type TestOrm } from '../../support/orm.ts';

const [driver, dbName, url, queue, mode] = process.argv.slice(2) as [Driver, string, string, string, string];
const callsUntilKill = 500;
const logger = { info: () => {}, warn: () => {}, error: ({ event }: LogFields) => console.error(event) };
const jobs = new Jobs({ orm: await openOrm(driver, jobEntities, { dbName }), logger });
let calls = 0;

await brokerAt(url, logger).consume(jobs, sourceAt(url, queue) as never, async (unit, { content }) => {
  if (mode === 'broken') throw new PermanentError('a bad deployment');

  const em = unit.em as TestOrm['em'];
  const { order, step } = JSON.parse(content) as { order: number; step: number };
  const earlier = await em.execute('select 1 from effect where order_id = ?', [order]);
  await em.execute('insert into effect (order_id, step, earlier, pid) values (?, ?, ?, ?)', [
    order,
    step,
    earlier.length,
    process.pid,
  ]);
  if (mode === 'doomed' && ++calls === callsUntilKill) process.kill(process.pid, 'SIGKILL');
});
console.log('consuming');
