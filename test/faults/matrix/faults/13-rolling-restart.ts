import type { Fault } from '../contracts.ts';
import type { Cell } from '../harness/cell.ts';
import { check, expectProgress, stopLimit } from '../harness/invariants.ts';
import type { Worker } from '../harness/worker.ts';

const cutOff = ['stop_incomplete', 'exit_before_stop', 'message_recovered', 'attempt_recovered'];

export const faults: Fault[] = [
  {
    name: 'deployment: rolling restart of three replicas',
    exemption: role => (role.hasReplicas ? null : 'the roles with replicas cover it'),
    run: async cell => {
      const old = [await cell.spawn(), await cell.spawn(), await cell.spawn()];
      const drainSeconds: number[] = [];

      for (const worker of old) {
        await cell.spawn();
        for (let second = 0; second < 5; second++) await secondOfTraffic(cell);
        drainSeconds.push(await terminate(cell, worker));
      }

      // A handler that was cut off shows when its lease has expired.
      await expectProgress(cell, [...cell.items.keys()]);
      check('Safety', [
        ...(drainSeconds.some(seconds => seconds > 0) ? [] : ['no process waited for a handler']),
        ...cell.log.filter(({ event }) => cutOff.includes(event)).map(({ text }) => text),
      ]);
    },
  },
];

async function secondOfTraffic(cell: Cell): Promise<void> {
  await cell.add(4);
  await cell.pass(1);
}

/** @returns the seconds until the exit */
async function terminate(cell: Cell, worker: Worker): Promise<number> {
  await worker.terminate();
  await worker.advance(cell.now);

  let seconds = 0;
  for (; worker.exit === null && seconds < stopLimit; seconds++) await secondOfTraffic(cell);
  check('Bounds', worker.exit?.code === 143 ? [] : [`the process ended with ${JSON.stringify(worker.exit)}`]);

  return seconds;
}
