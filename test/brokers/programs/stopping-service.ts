import { once } from 'node:events';
import { defineJob, jobEntities, Jobs, type Message, type Unit } from '../../../src/index.ts';
import { openOrm } from '../../support/orm.ts';
import { brokerAt, sourceAt } from '../support/topic-clients.ts';

// A service with default options, whose handlers run until it reads a line. Each then stages a job and publishes.
const [dbName, url, queue, ...modes] = process.argv.slice(2) as [string, string, string, ...string[]];
const has = (mode: string) => modes.includes(mode);
const print = ({ event }: { event?: unknown }) => console.log(`logged ${String(event)}`);
const logger = { info() {}, warn: print, error: print };
const open = async () => {
  const orm = await openOrm('postgresql', jobEntities, { dbName });
  return { orm, jobs: new Jobs({ orm, logger }) };
};
const { orm, jobs } = await open();
const consuming = has('two') ? (await open()).jobs : jobs;
const broker = brokerAt(url, logger);
const [work, followUp] = ['work', 'follow-up'].map(name => defineJob()({ name: `${name}.${queue}` }));
const released = once(process.stdin, 'data').then(() => process.stdin.destroy());
const replied = Promise.withResolvers<void>();
const messageOf = (name: string) => ({ id: `${queue}-${name}`, name, version: '1', content: '{}' });

// A listener would keep `stopOnSignals()` from ending the process.
const emit = process.emit.bind(process) as (...args: unknown[]) => boolean;
Reflect.set(process, 'emit', (event: unknown, ...args: unknown[]) => {
  const result = emit(event, ...args);
  if (event === 'SIGTERM') console.log('signalled');
  return result;
});

const executor = jobs.executor({
  handlers: [
    jobs.handler(work!, async job => {
      console.log('job runs');
      await released;
      if (has('ask')) {
        await jobs.unitOfWork.execute(
          async ({ outbox }) => void outbox.add(messageOf('question'), { destination: `order.${queue}` }),
        );
        await replied.promise;
      }
      await job.transactional(async em => {
        await jobs.stage(em, followUp!.create({}, { id: `${queue}-of-job` }));
        await jobs.outbox.add(em, messageOf('of-job'), { destination: 'order.other' });
      });
    }),
  ],
});

async function handle(unit: Unit<never>, { name }: Message): Promise<void> {
  if (name === 'question') return replied.resolve();

  console.log('message runs');
  if (has('stop inside')) void jobs.stop();
  await released;
  // Outlasts the `Jobs` that listens for the signal.
  if (has('two')) await jobs.stop();
  await unit.stage(followUp!.create({}, { id: `${queue}-of-message` }));
  unit.outbox.add(messageOf('of-message'), { destination: 'order.other' });
}

// It never calls `process.exit()`, so an open socket or timer keeps the process alive.
async function close(): Promise<void> {
  await jobs.stop();
  await jobs.submit(followUp!.create({}, { id: `${queue}-of-request` }));
  await orm.close();
}

if (has('own')) process.once('SIGTERM', () => void close());
if (has('framework')) process.once('SIGTERM', () => process.exit(7));
if (has('before')) jobs.stopOnSignals();
if (has('connecting')) void broker.consume(jobs, sourceAt(url, queue) as never, handle as never);
if (!has('only consumer')) {
  await jobs.submit(work!.create({}, { id: `${queue}-work` }));
  await executor.start();
  await jobs.relay({ transport: broker }).start();
}
if (!has('connecting')) await broker.consume(consuming, sourceAt(url, queue) as never, handle as never);
if (has('after')) jobs.stopOnSignals(undefined, { deferListeners: has('framework') });
if (has('executor')) executor.stopOnSignals();
console.log('started');
if (has('stop inside')) await released.then(() => jobs.stop()).then(() => orm.close());
