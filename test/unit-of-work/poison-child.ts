import { Jobs } from '../../src/jobs.ts';
import { openOrm, type Driver } from '../support/orm.ts';
import { aMessage, entities, Payment, type Em } from './world.ts';

/** Consumes all messages at once; those named `poison-…` kill the process. Each run starts after the leases of the last. */
const [driver, dbName, run, maxFailures, ...ids] = process.argv.slice(2) as [Driver, string, string, string];

const orm = await openOrm(driver, entities, { dbName });
const crash = () => new Promise<void>(() => process.kill(process.pid, 'SIGKILL'));
const createJobs = () =>
  new Jobs<Em>({
    orm,
    clock: { now: () => (Date.now() + Number(run) * 3_600_000) * 1000 },
    unitOfWork: { maxFailures: Number(maxFailures), lease: '10m', busyWait: '10m', busyCheckEvery: 20 },
  });

if (run === '0') {
  // The first crash finds every message in progress. On SQLite, one `Jobs` would run them one after the other.
  let acquired = 0;
  const beforeTransactionStart = () => (++acquired === ids.length ? crash() : new Promise<void>(() => {}));
  orm.em.getEventManager().registerSubscriber({ beforeTransactionStart });
  await Promise.all(ids.map(id => createJobs().unitOfWork.consume(aMessage({ id }), 'billing', async () => {})));
}

const { unitOfWork } = createJobs();
await Promise.all(
  ids.map((id: string) =>
    unitOfWork.consume(aMessage({ id }), 'billing', async ({ em }) => {
      await em.persist(new Payment(id)).flush();
      if (id.startsWith('poison')) await crash();
    }),
  ),
);
process.exit(0);
