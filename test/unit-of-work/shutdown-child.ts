import { Jobs } from '../../src/jobs.ts';
import { openOrm, type Driver } from '../support/orm.ts';
import { aMessage, entities, Payment, sendReceipt, type Em } from './world.ts';

/** Starts 30 `consume()` calls that continue after SIGTERM. With `exit`, a listener of the application exits at once. */
const [driver, dbName, mode] = process.argv.slice(2) as [Driver, string, string];

// A listener of our own would keep `stopOnSignals()` from ending the process.
const signalled = new Promise<void>(resolve => {
  const emit = process.emit.bind(process) as (...args: unknown[]) => boolean;
  Reflect.set(process, 'emit', (...args: unknown[]) => (args[0] === 'SIGTERM' && resolve(), emit(...args)));
});

const jobs = new Jobs<Em>({ orm: await openOrm(driver, entities, { dbName }) });
const executor = jobs.executor({ handlers: [jobs.handler(sendReceipt, async () => {})] });
await executor.start();
jobs.stopOnSignals();
if (mode === 'exit') process.on('SIGTERM', () => process.exit());

for (let index = 0; index < 30; index++) {
  void jobs.unitOfWork.consume(aMessage({ id: `m-${index}` }), 'billing', async ({ em }) => {
    console.log('in a callback');
    await signalled;
    // The executor stops long before 30 such callbacks have ended.
    for (let query = 0; query < 20; query++) await em.execute('select 1');
    em.persist(new Payment(String(index)));
  });
}
