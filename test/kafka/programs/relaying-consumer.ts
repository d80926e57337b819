import { jobEntities, Jobs } from '../../../src/index.ts';
import { kafka } from '../../../src/transports/kafka/index.ts';
import { openOrm } from '../../support/orm.ts';

export interface Options {
  readonly dbName: string;
  readonly connection: Record<string, string>;
  readonly topic: string;
  readonly groups: number;
  readonly config: Record<string, string>;
  readonly ending: 'stopOnSignals()' | 'process.exit()' | 'an empty event loop';
}

// A relay and consumers that keep each other busy: each message that is handled adds another to the outbox.
const { dbName, connection, topic, groups, config, ending } = JSON.parse(process.argv[2]!) as Options;
const log = ({ event, error }: Record<string, unknown>) => console.log(event, String(error));
const logger = { info() {}, warn: log, error: log };
const orm = await openOrm('postgresql', jobEntities, { dbName });
const jobs = new Jobs({ orm, logger });
const broker = kafka({ connection, logger });
const relay = jobs.relay({ transport: broker });

await relay.start();
const consumers = await Promise.all(
  Array.from({ length: groups }, (_, n) =>
    broker.consume(jobs, { group: `${topic}-${n}`, topics: [topic], config }, async ({ em }, message) => {
      console.log(`group ${n} runs`);
      if (n > 0) return;

      await em.execute('select pg_sleep(0.2)');
      await jobs.outbox.add(em, { ...message, id: crypto.randomUUID() }, { destination: topic });
    }),
  ),
);

async function shutDown(): Promise<void> {
  await Promise.all([relay, ...consumers].map(each => each.stop()));
  await orm.close();
  if (ending === 'process.exit()') process.exit(0);
}

if (ending === 'stopOnSignals()') jobs.stopOnSignals();
else process.once('SIGTERM', () => void shutDown());
console.log('started');
