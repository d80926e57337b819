import type { EntityManager } from '@mikro-orm/postgresql';
import { jobEntities, Jobs, messageBatchHandler } from '../../../src/index.ts';
import { openOrm } from '../../support/orm.ts';
import { brokerAt, sourceAt } from '../support/topic-clients.ts';

// The message `killer` kills this process. No callback goes on until `crowd` messages have entered one.
const [dbName, url, queue, killer, crowd] = process.argv.slice(2) as [string, string, string, string, string];
const orm = await openOrm('postgresql', jobEntities, { dbName, pool: { max: 12 } });
const jobs = new Jobs({ orm, unitOfWork: { lease: '2s', maxFailures: 1 } });
const entered = new Set<string>();

const handler = messageBatchHandler({}, async ({ em }, messages) => {
  await (em as EntityManager).execute('insert into effect (id) select unnest(array[?])', [
    messages.map(({ id }) => id),
  ]);
  for (const { id } of messages) entered.add(id);
  if (entered.size < Number(crowd)) await new Promise(() => {});
  if (entered.has(killer)) process.kill(process.pid, 'SIGKILL');
});
await brokerAt(url).consume(jobs, sourceAt(url, queue) as never, handler);
