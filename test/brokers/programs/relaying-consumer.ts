import { once } from 'node:events';
import { jobEntities, Jobs } from '../../../src/index.ts';
import { openOrm } from '../../support/orm.ts';
import { brokerAt, sourceAt } from '../support/topic-clients.ts';

// Relays one message to itself, whose callback runs until SIGTERM. It never calls `process.exit()`, so an open socket or
// timer keeps it alive.
const [dbName, url, queue] = process.argv.slice(2) as [string, string, string];
const orm = await openOrm('postgresql', jobEntities, { dbName });
const jobs = new Jobs({ orm });
const signalled = once(process, 'SIGTERM');
const broker = brokerAt(url);

const message = { id: `${queue}-relayed`, name: 'relayed', version: '1', content: '{}' };
await jobs.unitOfWork.execute(async ({ outbox }) => void outbox.add(message, { destination: `order.${queue}` }));
await jobs.relay({ transport: broker }).start();
await broker.consume(jobs, sourceAt(url, queue) as never, async () => {
  console.log('running');
  await signalled;
});

await signalled;
await jobs.stop();
await orm.close();
