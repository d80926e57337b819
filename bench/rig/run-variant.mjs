import os from 'node:os';
import { othersCpu } from '../measure/processes.mjs';
import { Rig } from './rig.mjs';
import { withDatabase } from './with-database.mjs';

/** Measures one variant of a cell, on a new database and in new processes. A failure is returned as `error`. */
export async function runVariant(server, cell, variant, options) {
  const [startedAt, othersBefore] = [performance.now(), othersCpu()];
  const shape = { kinds: 1, queues: 1, connections: 12, ...cell.shape, ...variant };
  shape.hasApplication ||= shape.system === 'ours';

  const outcome = await withDatabase(server, shape, database => run(cell, shape, database, options)).then(
    figures => ({ figures: rounded(figures) }),
    error => ({ error }),
  );

  const seconds = (performance.now() - startedAt) / 1000;
  const othersPercent = (100 * Math.max(0, othersCpu() - othersBefore)) / seconds / os.availableParallelism();
  return { ...outcome, ...rounded({ seconds, othersPercent }) };
}

async function run(cell, shape, database, options) {
  const rig = new Rig(shape, database, options);
  const { limitMs = 240_000 } = cell;
  const timeout = Promise.withResolvers();
  const timer = setTimeout(() => timeout.reject(new Error(`The measurement took more than ${limitMs} ms.`)), limitMs);

  try {
    return await Promise.race([rig.prepare().then(() => cell.run(rig, shape)), timeout.promise]);
  } finally {
    clearTimeout(timer);
    await rig.kill();
  }
}

/** Omits figures that don't apply to this system or platform. */
function rounded(figures) {
  const finite = Object.entries(figures).filter(([, value]) => Number.isFinite(value));
  return Object.fromEntries(finite.map(([name, value]) => [name, Number(value.toPrecision(4))]));
}
