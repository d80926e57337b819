import { jobEntities, Jobs, SnoozeError } from '../../../src/index.ts';
import { rabbitmq } from '../../../src/transports/rabbitmq/index.ts';
import { createTables, openOrm } from '../../support/orm.ts';

// Holds all messages of its queues until it is killed. It prints a queue's name when the message `last` has arrived.
const [url, json] = process.argv.slice(2) as [string, string];
const orm = await openOrm('sqlite', jobEntities, { dbName: ':memory:' });
await createTables(orm);
const jobs = new Jobs({ orm });

for (const options of JSON.parse(json) as Array<{ queue: string; prefetch?: number }>) {
  await rabbitmq({ url }).consume(jobs, options, async (_unit, { id }) => {
    if (id === 'last') console.log(`holds ${options.queue}.`);
    throw new SnoozeError('1h');
  });
}
