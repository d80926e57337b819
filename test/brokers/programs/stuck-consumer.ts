import { jobEntities, Jobs } from '../../../src/index.ts';
import { nats } from '../../../src/transports/nats/index.ts';
import { openOrm } from '../../support/orm.ts';

// Consumes from NATS with a callback that never returns, so that a test can kill it during a message.
const [dbName, servers] = process.argv.slice(2) as [string, string];
const orm = await openOrm('postgresql', jobEntities, { dbName });
const jobs = new Jobs({ orm, unitOfWork: { lease: '1s' } });

await nats({ connection: { servers } }).consume(jobs, { stream: 'events', durable: 'billing' }, async (_, { id }) => {
  console.log(`handling ${id}`);
  await new Promise(() => {});
});
