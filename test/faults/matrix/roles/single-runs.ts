import { setTimeout as delay } from 'node:timers/promises';
import type { Role } from '../contracts.ts';
import { expectLogged } from '../harness/invariants.ts';
import { handlersOf, role as executor } from './executor.ts';

const rows = ['database down for many leases', 'database silent for many leases'];

/** The executor's items, run by a scheduled function that calls `runUntilIdle()` without a timeout. */
export const role: Role = {
  ...executor,
  name: 'runUntilIdle',
  exemptionOn: (_, { name }) => (rows.includes(name) ? null : "the executor's cell covers it"),

  create: app => {
    const runner = app.jobs.executor({ handlers: handlersOf(app) });
    let isStopped = false;
    const runRepeatedly = async () => {
      while (!isStopped) {
        await runner
          .runUntilIdle()
          .catch((error: unknown) => app.logger.error({ event: 'run_failed', error }, 'failed'));
        await delay(10_000);
      }
    };

    return {
      start: async () => void runRepeatedly(),
      stop: () => {
        isStopped = true;
        return runner.stop();
      },
      stopOnSignals: () => runner.stopOnSignals(),
    };
  },

  audit: async cell => {
    await expectLogged(cell, /EXECUTOR_STALLED/, 0);
    return executor.audit(cell);
  },
};
