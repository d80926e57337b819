import { once } from 'node:events';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { isMainThread, Worker } from 'node:worker_threads';
import { jobEntities, Jobs } from '../../../src/index.ts';
import { connect, createClient, loadClients } from '../../../src/transports/kafka/client.ts';
import { kafka } from '../../../src/transports/kafka/index.ts';
import { createOrm, dropOrm } from '../../support/orm.ts';
import { until } from '../../support/until.ts';

// Prints why a consumer and a producer can't connect. It doesn't call process.exit(), so a handle that stays open shows.
const [scenario, properties] = process.argv.slice(2) as [string, string];
const lateAnswers: Array<() => void> = [];
const token = { tokenValue: 'late', lifetime: Date.now() + 3_600_000, principal: 'admin' };

async function failToConnect(): Promise<void> {
  const refresh = () =>
    new Promise((resolve, reject) => {
      lateAnswers.push(lateAnswers.length === 0 ? () => resolve(token) : () => reject(new Error('late')));
    });
  const broker = kafka({ connection: { ...JSON.parse(properties), oauthbearer_token_refresh_cb: refresh } });
  const orm = await createOrm('sqlite', jobEntities);
  const print = (error: Error) => console.log(`${error.name}: ${error.message}`);
  await Promise.all([
    broker.consume(new Jobs({ orm }), { group: 'any', topics: ['any'] }, async () => {}).catch(print),
    broker.publish([], new AbortController().signal).catch(print),
  ]);
  await dropOrm(orm);
}

/** A relay connects again and again throughout an outage. */
async function expectProducerFreed(): Promise<void> {
  const { Producer } = await loadClients();
  const config = { ...JSON.parse(properties), 'ssl.key.pem': 'none', dr_cb: true };
  const producer = new WeakRef(createClient(Producer, config));
  await connect(producer.deref()!, 5000).catch(() => {});

  setFlagsFromString('--expose-gc');
  await until(async () => {
    (runInNewContext('gc') as () => void)();
    return producer.deref() === undefined;
  });
}

if (scenario === 'worker' && isMainThread) {
  await once(new Worker(new URL(import.meta.url), { argv: process.argv.slice(2), execArgv: [] }), 'exit');
} else {
  if (scenario === 'outdated') {
    Reflect.deleteProperty(Object.getPrototypeOf((await loadClients()).Producer.prototype), 'clusterId');
  }
  await failToConnect();
  lateAnswers.splice(0).forEach(answer => answer());
  if (scenario === 'late') await expectProducerFreed();
}
