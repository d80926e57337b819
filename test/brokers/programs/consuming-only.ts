import { once } from 'node:events';
import { defineJob, jobEntities, Jobs, type Message, type Unit } from '../../../src/index.ts';
import { runSample, sampleWith } from '../../project/docs/support/run-sample.ts';
import { openOrm } from '../../support/orm.ts';
import { brokerAt, sourceAt } from '../support/topic-clients.ts';

// The manual's process that only consumes. Its callbacks run until it has received both signals.
const [dbName, url, queue] = process.argv.slice(2) as [string, string, string];
const orm = await openOrm('postgresql', jobEntities, { dbName });
const signalled = Promise.all([once(process, 'SIGTERM'), once(process, 'SIGINT')]);
const consume = (jobs: Jobs, _source: object, handle: (unit: Unit<never>, message: Message) => Promise<void>) =>
  brokerAt(url).consume(jobs, sourceAt(url, queue) as never, async (unit, message) => {
    console.log(`running ${message.id}`);
    await signalled;
    await handle(unit as Unit<never>, message);
  });

await runSample(sampleWith('docs/graceful-shutdown.md', 'consumer.stop()'), {
  orm,
  jobs: new Jobs({ orm }),
  rabbitmq: () => ({ consume }),
  sendReceipt: defineJob()({ name: 'receipt.send' }),
});
console.log('listening');
