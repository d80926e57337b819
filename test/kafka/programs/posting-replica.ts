import { Jobs, messageBatchHandler, messageHandler, type Unit } from '../../../src/index.ts';
import { kafka } from '../../../src/transports/kafka/index.ts';
import { openOrm, type TestOrm } from '../../support/orm.ts';
import { entities, Entry, posted, type Posting } from '../support/entries.ts';

// A replica of cluster.test.ts, which signs its entries with its pid. Some messages fail once in each process.
const { dbName, connection, topic, config, isBatched } = JSON.parse(process.argv[2]!);
const orm = await openOrm('postgresql', entities, { dbName });
const jobs = new Jobs({ orm, unitOfWork: { lease: '10s', retry: { base: '200ms', cap: '1s' } } });
const failed = new Set<string>();

async function book({ em }: Unit<TestOrm['em']>, { id, payload }: { id: string; payload: Posting }): Promise<void> {
  await em.insert(Entry, { ...payload, writer: String(process.pid) });
  await em.execute('select pg_sleep(0.02)'); // so that signals hit open transactions
  if (payload.position % 50 === Number(payload.account) && !failed.has(id)) {
    failed.add(id);
    throw new Error('a transient failure');
  }
}

const handler = isBatched
  ? messageBatchHandler(posted, { size: 20 }, async (unit: Unit<TestOrm['em']>, batch) => {
      for (const message of batch) await book(unit, message);
    })
  : messageHandler(posted, book);
const consumer = await kafka({ connection }).consume(jobs, { group: topic, topics: [topic], config }, handler);

// Without `process.exit()`, a handle that stays open keeps the process alive.
process.once('SIGTERM', () => void consumer.stop().then(() => orm.close()));
console.log('started');
