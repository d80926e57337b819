import type { Fault } from '../contracts.ts';
import { lease } from '../harness/cell.ts';
import { expectAlarm, expectProgress, expectSign } from '../harness/invariants.ts';
import { addWorkload } from '../harness/workload.ts';

export const faults: Fault[] = [
  {
    name: 'callbacks take longer than the lease',
    flaw: 'slow',
    run: async cell => {
      await cell.add(cell.role.concurrency ?? cell.role.capacity, 'slow');
      await cell.addBacklog();
      await cell.spawn();
      await cell.spawn();

      const { recoveryDelay = 0, slowKeyDelay = 0 } = cell.role;
      await expectProgress(cell, [...cell.items.keys()], recoveryDelay + slowKeyDelay);
    },
  },
  {
    name: 'statement_timeout below one batch',
    run: async cell => {
      const backlog = await cell.addBacklog();
      const restore = await cell.instance.timeOutAbove!(cell.role.write, Math.ceil(cell.role.capacity / 5));
      await cell.spawn();

      await expectProgress(cell, backlog);
      await restore();
    },
  },
  {
    name: 'blocked event loop',
    run: async cell => {
      await addWorkload(cell);
      const worker = await cell.spawnUntilWrite();

      await cell.pass(2 * lease);
      await expectAlarm(cell, 0);
      worker.resume(cell.now);
      await expectSign(cell, 'blocked', lease);
    },
  },
];
