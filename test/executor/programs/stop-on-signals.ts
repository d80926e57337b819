import { writeSync } from 'node:fs';
import { createRequire } from 'node:module';
import { systemClock } from '../../../src/core/basics/clock.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { closeOrm, openOrm, type Driver } from '../../support/orm.ts';
import { entities, World } from '../support/world.ts';

// Runs the stored job until a signal arrives. Its connections stay open, and a timer would keep it alive for ever.
const [driver, dbName, mode] = process.argv.slice(2) as [Driver, string, string];
const work = defineJob<object>()({ name: 'work' });
const world = new World(driver, await openOrm(driver, entities, { dbName }), systemClock);
const { jobs } = world;
let finish!: () => void;
const permission = new Promise<void>(resolve => (finish = resolve));
setInterval(() => {}, 3_600_000);

const executor = jobs.executor({
  handlers: [
    jobs.handler(work, async job => {
      job.signal.addEventListener('abort', () => console.log('aborted'));
      console.log('began');
      await (mode === 'deaf' || mode === 'impatient' ? new Promise(() => {}) : permission);
    }),
  ],
  lease: false,
  drainTimeout: mode === 'deaf' ? 20 : '10m',
  abortGrace: 20,
});
const second = jobs.executor({ handlers: [jobs.handler(work, () => {})], queues: ['other'], lease: false });
jobs.events.subscribe(({ event }) => console.log(event));
await executor.start();
await second.start();

const stop = executor.stop.bind(executor);
executor.stop = () => {
  console.log('stopping');
  return stop();
};
process.on('exit', () => world.log.of('exit_before_stop').forEach(entry => writeSync(1, `${JSON.stringify(entry)}\n`)));
if (mode.endsWith('framework')) ['SIGTERM', 'SIGINT'].forEach(signal => process.on(signal, () => process.exit(7)));
const deferListeners = mode.startsWith('deferred');
const takeBack = [jobs.stopOnSignals(undefined, { deferListeners }), jobs.stopOnSignals(['SIGTERM'])];
if (mode === 'taken back') takeBack.forEach(call => call());
if (mode === 'host') {
  process.once('SIGTERM', () => {
    void jobs.stop().then(async () => {
      await closeOrm(world.orm);
      console.log('closed by the host');
      process.exit(7);
    });
  });
}

if (mode === 'signal-exit') {
  type OnExit = (callback: (code: number | null, signal: string | null) => void) => void;
  const require = createRequire(import.meta.url);
  const version3 = require('signal-exit') as OnExit;
  const version4 = createRequire(require.resolve('write-file-atomic'))('signal-exit') as { onExit: OnExit };
  [version3, version4.onExit].forEach(onExit => onExit((_, signal) => void writeSync(1, `exit by ${signal}\n`)));
}

// Counts signals without a listener of its own, which would count as the application's.
let signals = 0;
for (const signal of ['SIGTERM', 'SIGINT'] as const) {
  for (const listener of mode === 'graceful' ? process.listeners(signal) : []) {
    process.on(signal, () => {
      listener(signal);
      console.log(`signal ${++signals}`);
    });
    process.removeListener(signal, listener);
  }
}

process.stdin.on('data', line => {
  if (String(line).startsWith('interrupt twice')) {
    process.emit('SIGINT', 'SIGINT');
    process.emit('SIGINT', 'SIGINT');
  } else {
    finish();
  }
});
console.log('ready');
