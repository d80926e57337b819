import { EventEmitter, once } from 'node:events';
import { mock } from 'node:test';
import { defineJob, jobEntities, Jobs, messageBatchHandler, type Message } from '../../../src/index.ts';
import { openOrm } from '../../support/orm.ts';
import { brokerAt, sourceAt } from '../support/topic-clients.ts';

// A service with an executor and a consumer. Its callbacks run until the executor has stopped, unless they hang.
const [dbName, url, queue, ...modes] = process.argv.slice(2) as [string, string, string, ...string[]];
const print = (fields: object) => console.log(JSON.stringify(fields));
const logger = { info() {}, warn: print, error: print };
const jobs = new Jobs({ orm: await openOrm('postgresql', jobEntities, { dbName }), logger });
const signals = new EventEmitter();
const awaitReply = defineJob()({ name: `await-reply.${queue}` });
const executor = jobs.executor({
  handlers: [
    jobs.handler(awaitReply, async () => {
      console.log('job waits');
      await once(signals, 'reply');
    }),
  ],
});

// A listener would keep `stopOnSignals()` from ending the process.
const emit = process.emit.bind(process) as (...args: unknown[]) => boolean;
Reflect.set(process, 'emit', (event: unknown, ...args: unknown[]) => {
  if (event !== 'SIGTERM') return emit(event, ...args);
  if (modes.includes('hang')) mock.timers.enable({ apis: ['setTimeout'] });
  signals.emit(event);
  console.log('signalled');
  return emit(event, ...args);
});
const stopped = once(signals, 'SIGTERM').then(() => executor.stop());

if (modes.includes('exit')) process.on('SIGTERM', () => process.exit(0));
if (modes.includes('hang')) void stopped.then(() => setImmediate(() => mock.timers.tick(25_000)));
if (modes.includes('job')) await jobs.submit(awaitReply.create({}));
await executor.start();
jobs.stopOnSignals(['SIGTERM'], { deferListeners: modes.includes('defer') });

async function handle(messages: readonly Message[]): Promise<void> {
  for (const { id } of messages) console.log(`running ${id}`);
  if (messages[0]!.name === 'reply') signals.emit('reply');
  await (modes.includes('hang') ? once(signals, 'never') : stopped);
}

const handler = modes.includes('batch')
  ? messageBatchHandler({}, (_, messages) => handle(messages))
  : (_: unknown, message: Message) => handle([message]);
await brokerAt(url, logger).consume(jobs, sourceAt(url, queue) as never, handler);
