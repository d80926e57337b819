import { once } from 'node:events';
import { jobEntities, Jobs } from '../../../src/index.ts';
import { kafka } from '../../../src/transports/kafka/index.ts';
import { openOrm } from '../../support/orm.ts';

// A replica of a `Service`, which hangs in one message after writing its effect.
const [dbName, servers, name, hangingId] = process.argv.slice(2) as [string, string, string, string];
const jobs = new Jobs({ orm: await openOrm('postgresql', jobEntities, { dbName }), unitOfWork: { lease: '5s' } });
const config = { 'session.timeout.ms': 6000, 'heartbeat.interval.ms': 200 };

await kafka({ connection: { 'bootstrap.servers': servers } }).consume(
  jobs,
  { group: name, topics: [name], config },
  async ({ em }, { id }) => {
    await em.execute('insert into effect (service, id) values (?, ?)', [name, id]);
    console.log(`running ${id}`);
    if (id === hangingId) await once(process.stdin, 'data');
  },
);
