/*
 * Compares the working tree with an earlier commit.
 *
 *   npm run bench -- compare --against <commit> [--only drain,sqlite,transactional,consume,stage,submit] [--rounds 40]
 *
 * A shared machine's speed drifts within seconds by more than most changes cost. So both builds keep their processes
 * and databases, and take short turns.
 */
import { parseArgs } from 'node:util';
import { buildOf } from './builds.mjs';
import { pipelineShape } from './cells/pipeline.mjs';
import { ours } from './cells/variants.mjs';
import { median, quantile, sum } from './measure/numbers.mjs';
import { format, table } from './report/table.mjs';
import { Rig } from './rig/rig.mjs';
import { startCountingServer, withDatabase } from './rig/with-database.mjs';

const workloads = {
  drain: draining('postgresql'),
  sqlite: draining('sqlite'),
  transactional: draining('postgresql', 300, { writes: 'atomically' }),
  consume: { shape: pipelineShape, warmUps: 15, turn: rig => rig.run('consume', { count: 300 }) },
  stage: enqueueing('stage', 150),
  submit: enqueueing('submit', 500),
};

const { against, names, rounds } = parseOptions();
const build = buildOf(against);
const rows = [];

for (const name of names) {
  const workload = workloads[name];
  const pairs = await withRig({ ...workload.shape, build }, earlier =>
    withRig(workload.shape, current => takeTurns(workload, [earlier, current])),
  );
  const ratios = pairs.map(([earlier, current]) => current.rate / earlier.rate);
  const quartiles = [0.25, 0.75].map(share => format(quantile(ratios, share))).join('–');
  const costs = ['nodeMicros', 'serverMicros'].map(cost => beforeAndAfter(pairs, cost));
  rows.push([name, `${format(median(ratios))} (${quartiles})`, ...costs]);
}
console.log(table(['workload', `rate ÷ ${against}: median (quartiles)`, 'Node CPU, µs', 'server CPU, µs'], rows, 1));

function parseOptions() {
  const known = Object.keys(workloads);
  const { values } = parseArgs({
    options: {
      against: { type: 'string' },
      only: { type: 'string', default: known.join(',') },
      rounds: { type: 'string', default: '40' },
    },
  });
  const [names, rounds] = [values.only.split(','), Number(values.rounds)];

  if (values.against === undefined) throw new Error('--against must name a commit.');
  if (!names.every(name => known.includes(name))) throw new Error(`--only takes ${known.join(', ')}.`);
  if (!Number.isInteger(rounds) || rounds < 1) throw new Error('--rounds must be a positive integer.');
  return { against: values.against, names, rounds };
}

function draining(database, count = 2500, options = {}) {
  return {
    shape: { database, hasOwnIds: true },
    warmUps: 2,
    async turn(rig) {
      await rig.add(count);
      return rig.drain(count, { limitMs: 60_000, isWholeBacklog: true, ...options });
    },
  };
}

function enqueueing(method, count) {
  return { shape: { isProducerOnly: true }, warmUps: 15, turn: rig => rig.produce('produce', { method, count }) };
}

/** Each build has its own server, because CPU time is counted per server. */
async function withRig(overrides, work) {
  const shape = { ...ours, kinds: 1, queues: 1, connections: 12, hasApplication: true, ...overrides };
  const server = await startCountingServer();

  return withDatabase(server, shape, async database => {
    const rig = new Rig(shape, database, { scale: 1 });
    try {
      await rig.prepare();
      return await work(rig);
    } finally {
      await rig.kill();
    }
  }).finally(() => server.stop());
}

/** Returns a pair of measurements per round. The order alternates, so that a steady drift favors neither build. */
async function takeTurns({ warmUps, turn }, rigs) {
  const pairs = [];
  for (let round = 0; round < warmUps + rounds; round++) {
    const pair = [];
    for (const side of round % 2 === 0 ? [0, 1] : [1, 0]) pair[side] = await turn(rigs[side]);
    pairs.push(pair);
  }
  return pairs.slice(warmUps);
}

function beforeAndAfter(pairs, cost) {
  const means = [0, 1].map(side => sum(pairs, pair => pair[side][cost]) / pairs.length);
  return means.every(Number.isFinite) ? means.map(format).join(' → ') : '–';
}
