import { writeSync } from 'node:fs';
import { mock } from 'node:test';
import { systemClock } from '../../../src/core/basics/clock.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { nextTurn } from '../../../src/core/loops/waiting.ts';
import { closeOrm, openOrm } from '../../support/orm.ts';
import { entities, World } from '../support/world.ts';

// Two executors, and a listener that doesn't end the process. Prints the warnings of the seconds after the stop.
const [dbName, signal, mode, seconds] = process.argv.slice(2) as [string, NodeJS.Signals, string, string];
const world = new World('sqlite', await openOrm('sqlite', entities, { dbName }), systemClock);
const handlers = [world.jobs.handler(defineJob()({ name: 'any' }), () => {})];
const executors = ['a', 'b'].map(queue => world.jobs.executor({ handlers, queues: [queue], lease: false }));
const server = setInterval(() => {}, 3_600_000);

function printWarnings(): void {
  writeSync(1, `${JSON.stringify({ warnings: world.log.of('running_after_signal').map(entry => entry.signal) })}\n`);
}

async function onSignal(): Promise<void> {
  await world.jobs.stop();
  await nextTurn();

  if (mode === 'close') {
    process.on('exit', printWarnings);
    clearInterval(server);
    await closeOrm(world.orm);
  } else {
    mock.timers.tick(Number(seconds) * 1000);
    printWarnings();
  }
}

process.on(signal, () => void onSignal());
for (const executor of executors) {
  await executor.start();
  world.jobs.stopOnSignals([signal], { deferListeners: mode === 'deferred' });
}
if (mode !== 'close') mock.timers.enable({ apis: ['setTimeout'] });
console.log('ready');
