import { Jobs } from '../../src/jobs.ts';
import { openOrm, type Driver, type TestOrm } from '../support/orm.ts';
import { aMessage, entities, Payment, type Em } from './world.ts';

/** Consumes all messages at once; those named `poison-…` kill the process. Each run starts after the leases of the last. */
const [driver, dbName, run, maxFailures, ...ids] = process.argv.slice(2) as [Driver, string, string, string];

const open = () => openOrm(driver, entities, { dbName });
const crash = () => new Promise<void>(() => process.kill(process.pid, 'SIGKILL'));
const createJobs = (orm: TestOrm) =>
  new Jobs<Em>({
    orm,
    clock: { now: () => (Date.now() + Number(run) * 3_600_000) * 1000 },
    unitOfWork: { maxFailures: Number(maxFailures), lease: '10m', busyWait: '10m', busyCheckEvery: 20 },
  });

if (run === '0' && driver === 'postgresql') {
  // The first crash finds every message in progress, with receipts from one statement.
  const { unitOfWork } = createJobs(await open());
  let begun = 0;
  const work = () => (++begun === ids.length ? crash() : new Promise<void>(() => {}));
  await Promise.all(ids.map((id: string) => unitOfWork.consume(aMessage({ id }), 'billing', work)));
} else if (run === '0') {
  // On SQLite, one ORM would run the messages one after the other.
  for (const id of ids) {
    const orm = await open();
    await new Promise<void>((acquired, failed) => {
      const beforeTransactionStart = () => new Promise<void>(() => acquired());
      orm.em.getEventManager().registerSubscriber({ beforeTransactionStart });
      createJobs(orm)
        .unitOfWork.consume(aMessage({ id }), 'billing', async () => {})
        .catch(failed);
    });
  }
  await crash();
}

const { unitOfWork } = createJobs(await open());
await Promise.all(
  ids.map((id: string) =>
    unitOfWork.consume(aMessage({ id }), 'billing', async ({ em }) => {
      await em.persist(new Payment(id)).flush();
      if (id.startsWith('poison')) await crash();
    }),
  ),
);
process.exit(0);
