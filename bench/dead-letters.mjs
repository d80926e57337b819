/*
 * Storing and replaying dead letters on PostgreSQL, beside live messages with the same callback and consumer options.
 *
 *   npm run bench -- dead-letters [--only rates|during-replay|heap] [--rounds 6] [--scale 1]
 */
import os from 'node:os';
import { parseArgs } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { importBuild } from './builds.mjs';
import { startServer } from './database/server.mjs';
import { positiveInteger, positiveNumber } from './flags.mjs';
import { heapSampler } from './measure/heap.mjs';
import { median } from './measure/numbers.mjs';
import { pairedRatios, playRounds } from './measure/rounds.mjs';
import { startBrokers } from './messaging/brokers.mjs';
import { withRig } from './messaging/dead-letter-rig.mjs';
import { format, quartiles, table } from './report/table.mjs';

const { values } = parseArgs({
  options: {
    only: { type: 'string' },
    rounds: { type: 'string', default: '6' },
    scale: { type: 'string', default: '1' },
  },
});
const parts = { rates: measureRates, 'during-replay': measureDuringReplay, heap: measureHeap };
if (values.only !== undefined && !Object.hasOwn(parts, values.only)) {
  throw new Error(`--only must be one of ${Object.keys(parts).join(', ')}, got "${values.only}".`);
}
const [rounds, scale] = [positiveInteger(values, 'rounds'), positiveNumber(values, 'scale')];
const scaled = count => Math.ceil(count * scale);
const workloads = [
  { title: `${scaled(100)} keys`, count: scaled(600), keys: scaled(100) },
  { title: 'one key', count: scaled(100), keys: 1 },
];
const liveWorkloads = [
  { title: 'singly', count: scaled(600), keys: scaled(100), letters: scaled(400) },
  { title: 'in batches', count: scaled(3000), keys: scaled(100), letters: scaled(400), hasBatches: true },
];
/** The larger one comes first, because the code that V8 compiles meanwhile would otherwise count as growth. */
const heapSizes = [scaled(20_000), scaled(2000)];
const goal = 0.5;
const liveGoals = { idle: 0.9, full: 0.6 };
/** Less than the ids of the further dead letters would take. */
const maxHeapGrowthMiB = 0.75;

setFlagsFromString('--expose-gc');
globalThis.gc = runInNewContext('gc');
const library = await importBuild(['index', 'rabbitmq', 'nats']);
const { brokers, stop } = await startBrokers();
const server = await startServer();

try {
  for (const name of values.only ? [values.only] : Object.keys(parts)) await parts[name]();
  console.log(`Node ${process.version}, load average (1 min) at the end: ${os.loadavg()[0].toFixed(1)}`);
} finally {
  await Promise.all([stop(), server.stop()]);
}

async function measureRates() {
  const rows = [];
  for (const broker of brokers) {
    for (const workload of workloads) {
      const [{ live }, { store, replay }] = await withRig(server, library, { broker }, rig => play(rig, workload));
      const ratios = pairedRatios(replay, live);
      const rates = [live, store, replay].map(series => format(median(series)));

      rows.push([
        `${broker.title}, ${workload.title}`,
        ...rates,
        quartiles(ratios),
        median(ratios) >= goal ? 'reached' : 'missed',
      ]);
      console.error(rows.at(-1).join(', '));
    }
  }
  console.log(
    `${table(['Messages per second', 'live', 'stored', 'replayed', 'replayed ÷ live', `goal of ${goal}`], rows, 1)}\n`,
  );
}

async function play(rig, { count, keys }) {
  const sides = [
    async () => ({ live: await rig.live(count, keys) }),
    async () => {
      const store = await rig.store(count, keys);
      await rig.request(count);
      return { store, replay: await rig.replay(count) };
    },
  ];

  for (const warmUp of sides) await warmUp();
  return playRounds(sides, [side => side()], played => played < rounds);
}

/** An idle replay must not slow the messages of other keys. At full speed, replays also take their share of the slots and the CPU. */
async function measureDuringReplay() {
  const rows = [];
  for (const { title, hasBatches, ...workload } of liveWorkloads) {
    const setup = { broker: brokers.at(-1), hasBatches };
    const [usual, idle, full] = await withRig(server, library, setup, rig => playDuringReplay(rig, workload));

    for (const [beside, { live, replay }, liveGoal] of [
      ['one idle replay', idle, liveGoals.idle],
      ['replays at full speed', full, liveGoals.full],
    ]) {
      const shares = pairedRatios(live, usual.live);
      rows.push([
        `${title}, beside ${beside}`,
        ...[usual.live, live].map(series => format(median(series))),
        quartiles(shares),
        `${liveGoal}: ${median(shares) >= liveGoal ? 'reached' : 'missed'}`,
        replay ? format(median(replay)) : '',
      ]);
      console.error(rows.at(-1).join(', '));
    }
  }
  const head = ['usual live', 'live during the replay', 'share of the usual', 'goal', 'replayed meanwhile'];
  console.log(`${table(['Messages per second', ...head], rows, 1)}\n`);
}

async function playDuringReplay(rig, { count, keys, letters }) {
  const sides = [
    async () => ({ live: await rig.live(count, keys) }),
    async () => ({ live: await rig.liveBesideIdleReplay(count, keys) }),
    () => rig.liveBesideReplays(count, keys, letters),
  ];

  for (const warmUp of sides) await warmUp();
  return playRounds(sides, [side => side()], played => played < rounds);
}

async function measureHeap() {
  const rows = [];
  await withRig(server, library, { broker: brokers.at(-1) }, async rig => {
    for (const count of heapSizes) {
      await rig.store(count, Math.ceil(count / 10));
      const request = await peakHeapDuring(() => rig.request(count));
      const sampler = heapSampler(count);
      const rate = await rig.replay(count, () => sampler.advance(1));
      rows.push([count, request, sampler.result().heapMiB, rate]);
    }
  });
  const head = ['Dead letters', 'peak heap of replayAll(), MiB', 'of the consumer, MiB', 'replayed per second'];
  console.log(
    `${table(
      head,
      rows.map(row => row.map(format)),
      0,
    )}\n`,
  );

  const [large, small] = rows;
  if ([1, 2].some(column => large[column] - small[column] > maxHeapGrowthMiB)) {
    console.error(`Failed: the heap grows by more than ${maxHeapGrowthMiB} MiB with ten times the dead letters.`);
    process.exitCode = 1;
  }
}

/** A collection takes longer than the interval, so there is one at nearly every statement. */
async function peakHeapDuring(work) {
  let peak = 0;
  const timer = setInterval(() => {
    globalThis.gc();
    peak = Math.max(peak, process.memoryUsage().heapUsed / 2 ** 20);
  }, 20);

  await work().finally(() => clearInterval(timer));
  return peak;
}
