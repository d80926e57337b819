import { mock } from 'node:test';
import type { EntityManager } from '@mikro-orm/core';
import { defineJob, jobEntities, Jobs, type Message, type Unit } from '../../../src/index.ts';
import { openOrm } from '../../support/orm.ts';
import { brokerAt, sourceAt } from '../support/topic-clients.ts';

// A service with a consumer, whose executor or relay defers the application's listener for a signal.
type Args = [string, string, string, NodeJS.Signals, keyof typeof listeners, 'executor' | 'relay'];
const [dbName, url, queue, signal, listener, stopped] = process.argv.slice(2) as Args;
const print = (fields: object) => console.log(JSON.stringify(fields));
const logger = { info() {}, warn: print, error: print };
const orm = await openOrm('postgresql', jobEntities, { dbName });
const jobs = new Jobs({ orm, logger });
const broker = brokerAt(url, logger);
const handlers = [jobs.handler(defineJob()({ name: 'any' }), () => {})];
const service = stopped === 'relay' ? jobs.relay({ transport: broker }) : jobs.executor({ handlers });

const listeners = {
  survive() {
    mock.timers.tick(60_000);
    console.log('a minute later');
  },
  async stop() {
    await consumer.stop();
    // Past the consumer's warning, but not yet at `running_after_signal`.
    mock.timers.tick(10_000);
    process.exit(0);
  },
  'exit slowly'() {
    mock.timers.tick(9000);
    process.exit(0);
  },
  exit: () => process.exit(0),
  raise: () => process.kill(process.pid, signal),
  close: () => orm.close(),
};

// Another listener would be deferred too, or keep `stopOnSignals()` from ending the process.
const lastSignal = new Promise<void>(resolve => {
  const emit = process.emit.bind(process) as (...args: unknown[]) => boolean;
  let left = listener === 'raise' ? 2 : 1;
  Reflect.set(process, 'emit', (event: unknown, ...args: unknown[]) => {
    if (event === signal && --left === 0) {
      // With `close`, a real timer must not keep the process alive.
      if (listener !== 'close') mock.timers.enable({ apis: ['setInterval'] });
      resolve();
    }
    return emit(event, ...args);
  });
});

async function handle({ em }: Unit<EntityManager>, { name }: Message): Promise<void> {
  console.log(`running ${name}`);
  await lastSignal;
  await service.stop();
  // The round trip outlasts a shutdown that doesn't wait for the consumer.
  await em.getConnection().execute('select 1');
  if (listener === 'exit slowly') mock.timers.tick(60_000);
}

await service.start();
const consumer = await broker.consume(jobs, sourceAt(url, queue) as never, handle);
process.once(signal, () => void listeners[listener]());
service.stopOnSignals([signal], { deferListeners: true });
console.log('started');
