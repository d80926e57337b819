import { once } from 'node:events';
import { jobEntities, Jobs } from '../../../src/index.ts';
import { kafka } from '../../../src/transports/kafka/index.ts';
import { openOrm } from '../../support/orm.ts';

// A relay and a consumer, whose callback runs until a line arrives on stdin.
const [dbName, servers, topic] = process.argv.slice(2) as [string, string, string];
const jobs = new Jobs({ orm: await openOrm('postgresql', jobEntities, { dbName }) });
const broker = kafka({ connection: { 'bootstrap.servers': servers } });
const relay = jobs.relay({ transport: broker });

await relay.start();
jobs.stopOnSignals();
await broker.consume(jobs, { group: topic, topics: [topic] }, async (_, { id }) => {
  console.log(`running ${id}`);
  await once(process.stdin, 'data');
});
