import os from 'node:os';
import { othersCpu } from '../measure/processes.mjs';
import { playRounds } from '../measure/rounds.mjs';
import { Rig } from './rig.mjs';
import { startCountingServer, withDatabase } from './with-database.mjs';

const maxRounds = 60;

// Each server listens for the end of this process, and a run starts dozens.
process.setMaxListeners(0);

/** Measures one variant of a cell, on a new database and in new processes. Returns a row with `figures` or `error`. */
export function runVariant(server, cell, variant, options) {
  return rowsOf([variant], async () => [
    await withRig(server, cell, variant, options, rig => withinLimit(cell, cell.run(rig, rig.shape))),
  ]);
}

/**
 * Measures the variants of a paired cell, and returns a row for each. Without `rounds`, it plays `minRounds` and then
 * goes on until the cell's `seconds` are over, so that a run takes about as long on every machine.
 */
export function runPaired(cell, variants, { rounds, minRounds, ...options }) {
  const turns = cell.turns.map(turn => rig => withinLimit(cell, turn(rig)));

  return rowsOf(variants, () =>
    withWarmRigs(cell, variants, options, rigs => {
      const deadline = performance.now() + 1000 * cell.seconds * options.scale;
      const limit = () => rounds ?? (performance.now() < deadline ? maxRounds : minRounds);
      return playRounds(rigs, turns, played => played < limit());
    }),
  );
}

/** Calls `work` with a rig for each variant, between the cell's `warmUp` and its `check`. */
export function withWarmRigs(cell, variants, options, work) {
  return withRigs(cell, variants, options, async rigs => {
    await withinLimit(cell, Promise.all(rigs.map(rig => cell.warmUp(rig))));
    const result = await work(rigs);
    for (const rig of rigs) await cell.check?.(rig);

    return result;
  });
}

/** Each variant has its own server, because CPU time and statements are counted per server. */
async function withRigs(cell, [variant, ...others], options, work) {
  if (variant === undefined) return work([]);
  const server = await startCountingServer();

  return withRig(server, cell, { ...variant, isLongLived: true }, options, rig =>
    withRigs(cell, others, options, rigs => work([rig, ...rigs])),
  ).finally(() => server.stop());
}

function withRig(server, cell, variant, options, work) {
  const shape = { kinds: 1, queues: 1, connections: 12, ...cell.shape, ...variant };
  shape.hasApplication ||= shape.system === 'ours';

  return withDatabase(server, shape, async database => {
    const rig = new Rig(shape, database, options);
    try {
      await withinLimit(cell, rig.prepare());
      return await work(rig);
    } finally {
      await rig.kill();
    }
  });
}

function withinLimit({ limitMs = 240_000 }, promise) {
  const timeout = Promise.withResolvers();
  const timer = setTimeout(() => timeout.reject(new Error(`The measurement took more than ${limitMs} ms.`)), limitMs);

  return Promise.race([promise, timeout.promise]).finally(() => clearTimeout(timer));
}

async function rowsOf(variants, measure) {
  const [startedAt, othersBefore] = [performance.now(), othersCpu()];
  const outcomes = await measure().then(
    all => all.map(figures => ({ figures: rounded(figures) })),
    error => variants.map(() => ({ error })),
  );

  const seconds = (performance.now() - startedAt) / 1000;
  const othersPercent = (100 * Math.max(0, othersCpu() - othersBefore)) / seconds / os.availableParallelism();
  return variants.map(({ name }, i) => ({ variant: name, ...outcomes[i], ...rounded({ seconds, othersPercent }) }));
}

/** Omits figures that don't apply to this system or platform. */
function rounded(figures) {
  const round = value => (Array.isArray(value) ? value.map(round) : Number(value.toPrecision(4)));
  const finite = Object.entries(figures).filter(([, value]) => [value].flat().every(Number.isFinite));

  return Object.fromEntries(finite.map(([name, value]) => [name, round(value)]));
}
