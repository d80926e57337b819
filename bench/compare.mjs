/*
 * Compares the working tree with an earlier commit in paired rounds, and exits with 1 after a clear regression.
 *
 *   npm run bench -- compare --against <commit> [--only pipeline,drain,submit] [--rounds 60] [--scale 1]
 */
import { parseArgs } from 'node:util';
import { buildOf } from './builds.mjs';
import { cellNamed } from './cells.mjs';
import { cancelling } from './cells/cancelling.mjs';
import { inBatches, withPool } from './cells/pipeline.mjs';
import { pairedDrain } from './cells/steps.mjs';
import { variant } from './cells/variants.mjs';
import { measureDelays } from './database/delay-proxy.mjs';
import { positiveInteger, positiveNumber } from './flags.mjs';
import { changesOf, minRounds } from './report/changes.mjs';
import { delaySentences } from './report/report.mjs';
import { format, quartiles, table } from './report/table.mjs';
import { runPaired } from './rig/run-cell.mjs';

const shared = ['pipeline', 'drain', 'sqlite', 'latency', 'stage', 'submit', 'bulk'];
const batched = { ...inBatches('ours', 50), name: 'ours' };
const drainOn = (database, count, options) => ({
  variants: [variant('ours', 'default', { database })],
  seconds: 60,
  ...pairedDrain(count, options),
});
const distant = { ...cellNamed('kafka').shape, partitions: 1, brokerRttMs: 20, recordBytes: 10_000 };
/** They need Java, so only `--only` selects them. */
const onKafka = {
  kafka: cellNamed('kafka'),
  'kafka-2ms': cellNamed('kafka-2ms'),
  'kafka-batches': { ...cellNamed('kafka'), variants: [{ ...batched, perTurn: 8000 }] },
  'kafka-distant': { ...cellNamed('kafka'), shape: distant },
  'kafka-distant-batches': { ...cellNamed('kafka'), shape: distant, variants: [{ ...batched, perTurn: 3000 }] },
};
/** They need those servers, so only `--only` selects them. */
const onMysql = {
  'drain-mysql': drainOn('mysql', 1000),
  'transactional-mysql': drainOn('mysql', 300, { writes: 'atomically' }),
  'cancel-mysql': cancelling('mysql'),
  'cancel-mariadb': cancelling('mariadb'),
};
const optional = { ...onKafka, ...onMysql };
const cells = {
  ...Object.fromEntries(shared.map(name => [name, cellNamed(name)])),
  batches: { ...cellNamed('pipeline'), variants: [batched] },
  'pipeline-2ms': { ...cellNamed('pipeline-2ms'), variants: [{ ...withPool(12, 2), name: 'ours' }] },
  transactional: drainOn('postgresql', 300, { writes: 'atomically' }),
  cancel: cancelling('postgresql'),
  'cancel-sqlite': cancelling('sqlite'),
  ...optional,
};

const { against, names, ...options } = parseOptions();
const build = buildOf(against);

for (const name of names) {
  const { variants, seconds, ...cell } = cells[name];
  const current = variants.find(variant => variant.name === 'ours');
  // Two builds need less time than all the variants of a cell.
  const shortened = { ...cell, seconds: Math.min(seconds, 100) };
  const [before, after] = await runPaired(shortened, [{ ...current, build }, current], { ...options, minRounds });
  if (after.error) throw after.error;

  const changes = changesOf(before.figures, after.figures);
  const lines = changes.map(each => [each.figure, ...each.medians.map(format), quartiles(each.ratios), each.verdict]);
  console.log(`\n### ${name}, ${changes[0].ratios.length} rounds\n`);
  console.log(table(['figure', against, 'now', 'now ÷ earlier: median [quartiles]', 'result'], lines, 1));
  const delays = await measureDelays([{ ...cell.shape, ...current }]);
  for (const sentence of delaySentences(delays)) console.log(`\n${sentence}`);
  if (options.scale === 1 && changes.some(({ isRegression }) => isRegression)) process.exitCode = 1;
}

function parseOptions() {
  const known = Object.keys(cells);
  const { values } = parseArgs({
    options: {
      against: { type: 'string' },
      only: { type: 'string', default: known.filter(name => !(name in optional)).join(',') },
      rounds: { type: 'string' },
      scale: { type: 'string', default: '1' },
    },
  });
  const names = values.only.split(',');

  if (values.against === undefined) throw new Error('--against must name a commit.');
  if (!names.every(name => known.includes(name))) throw new Error(`--only takes ${known.join(', ')}.`);
  return {
    against: values.against,
    names,
    rounds: positiveInteger(values, 'rounds'),
    scale: positiveNumber(values, 'scale'),
  };
}
