import { rateAndCpu, vacuumJobs } from './steps.mjs';
import { variant } from './variants.mjs';

const count = 1000;

/** A paired cell for `compare`: `cancelAll()` of queued jobs that have had an attempt, and have no `onCancel`. */
export function cancelling(database) {
  return {
    shape: { isProducerOnly: true },
    variants: [{ ...variant('ours', 'default', { database }), name: 'ours' }],
    seconds: 20,
    async warmUp(rig) {
      await rig.add(count);
      await rig.call('snoozeAll');
      for (let turn = 0; turn < 3; turn++) await cancelAll(rig);
    },
    turns: [cancelAll],
  };
}

async function cancelAll(rig) {
  await vacuumJobs(rig, { analyzes: true });
  const result = await rig.run('cancelAll', { count });
  if (result.done !== rig.scaled(count)) throw new Error(`${result.done} of ${rig.scaled(count)} jobs were cancelled.`);
  await rig.call('undoCancel');

  return { 'ms per call': result.endedAt - result.startedAt, ...rateAndCpu(result), statements: result.statements };
}
