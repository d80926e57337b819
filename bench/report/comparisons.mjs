// The generated tables of the README and the manual.
import { distancesMs, poolSizes, withPool } from '../cells/pipeline.mjs';
import { median, quantile } from '../measure/numbers.mjs';
import { latency, mainTargets, phases, rate } from '../targets.mjs';
import { judge, seriesOf } from './judge.mjs';
import { valueText } from './report.mjs';
import { format, quartiles, table } from './table.mjs';

const [consume, run, broker] = phases.map(([, figure]) => figure);
const lone = 'lone message: p50, ms';
const byHand = { baseline: 'pg-boss' };
const graphile = { baseline: 'graphile-worker' };
const headlined = { isHeadline: true };

/** The paired comparisons. Without a `baseline`, the best peer is the divisor. The README has the headlined ones. */
const scenarios = [
  scenario("From NATS to the job's effect at 1 ms", 'pipeline-1ms', broker, { ...byHand, ...headlined }),
  scenario("From NATS to the job's effect at 1 ms", 'pipeline-1ms', broker, { ...graphile, ...headlined }),
  ...inBatches('pipeline-1ms', 50, ['From NATS to the effect at 1 ms', broker]).map(each => ({ ...each, ...headlined })),
  scenario("From NATS to the effect at 1 ms, MikroORM's default pool", 'pipeline-1ms', broker, { ours: 'ours, default pool', baseline: 'pg-boss, default pool', peerLabel: 'pg-boss' }),
  ...againstBoth('Consume a message at 1 ms', 'pipeline-1ms', consume),
  ...againstBoth('Run its job at 1 ms', 'pipeline-1ms', run),
  ...againstBoth("From NATS to the job's effect at 2 ms", 'pipeline-2ms', broker),
  ...againstBoth('Consume a message at 2 ms', 'pipeline-2ms', consume),
  ...againstBoth('Run its job at 2 ms', 'pipeline-2ms', run),
  ...againstBoth('Consume a message', 'pipeline', consume),
  ...againstBoth('Run its job', 'pipeline', run),
  scenario("From NATS to the job's effect", 'pipeline', broker, graphile),
  scenario("From NATS to the job's effect", 'pipeline', broker, { ...byHand, ...headlined }),
  scenario('The same for a lone message', 'pipeline', lone, { ...byHand, ...latency }),
  scenario('A lone message with batch handlers', 'lone-message', lone, { ours: 'ours, batches of 50', baseline: 'ours', peerLabel: 'ours, without batches', ...latency }),
  scenario('A lone message with batch handlers, after a backlog', 'pipeline', lone, { ours: 'ours, batches of 50', baseline: 'ours', peerLabel: 'ours, without batches', ...latency }),
  ...inBatches('pipeline', 50, phases[2]).map(each => ({ ...each, ...headlined })),
  scenario('From NATS to the effect, [existing handlers](reference/batch-processing.md#existing-handlers) in batches of 20', 'wrapper', broker, { ours: 'ours, wrapper', baseline: 'ours', peerLabel: 'ours, without batches' }),
  scenario('The same', 'wrapper', broker, { ours: 'ours, wrapper', ...byHand, peerLabel: 'pg-boss, singly' }),
  scenario('Run a backlog of empty jobs', 'drain', 'jobs/s', headlined),
  scenario('The same on SQLite', 'sqlite', 'jobs/s'),
  scenario('Start a job that another process staged', 'latency', 'p50, ms', { ...latency, ...headlined }),
  scenario("Five jobs a second, by the server's CPU time per job", 'low-rate', 'server CPU, µs', latency),
  scenario('Enqueue in a transaction', 'stage', 'jobs/s', headlined),
  scenario('Enqueue outside a transaction', 'submit', 'jobs/s'),
  scenario('Enqueue in bulk', 'bulk', 'jobs/s'),
]; // prettier-ignore

const kafkaJs = { ...byHand, peerLabel: 'KafkaJS and pg-boss, singly' };
const kafkaScenarios = [
  scenario('Single messages, 2 ms from the database', 'kafka-2ms', broker, kafkaJs),
  scenario('Single messages', 'kafka', broker, kafkaJs),
  scenario('Batches of 50', 'kafka', broker, { ours: 'ours, batches of 50', ...kafkaJs }),
  scenario('Batches of 50', 'kafka', broker, { ours: 'ours, batches of 50', baseline: 'pg-boss, batches of 50', peerLabel: 'KafkaJS and pg-boss, batches of 50' }),
]; // prettier-ignore

/** Our figures on Kafka that have no peer: label, cell, variant and figure. */
const kafkaFigures = [
  ['Relay, messages of 300 bytes per second', 'kafka-relay', 'ours', 'no keys: messages/s'],
  ['The same with 1,000 keys', 'kafka-relay', 'ours', '1,000 keys: messages/s'],
  ['Idle consumer, % of a core', 'kafka-idle', 'ours', 'CPU, % of a core'],
  [
    "Longest wait of a quiet partition's record beside 50 backlogs, s",
    'kafka-backlog',
    'ours, 50 backlogs',
    'longest wait, s',
  ],
  [
    'The same beside 8 backlogs of 1 MB records',
    'kafka-backlog',
    'ours, 8 backlogs of 1 MB records',
    'longest wait, s',
  ],
  [
    'The same beside 50 backlogs, with handlers of 200 ms',
    'kafka-backlog',
    'ours, 50 backlogs, handlers of 200 ms',
    'longest wait, s',
  ],
  ['Fetched ÷ handled bytes of a backlog in 8 partitions', 'kafka-fetched', 'ours, 8 partitions', 'fetched ÷ handled'],
  ['Peak RSS with 256 partitions and backlogs, MB', 'kafka-backlog', 'ours, 255 backlogs of 2 kB records', 'RSS, MB'],
];

/** The unpaired comparisons. */
const repeated = [
  scenario('Run a backlog of empty jobs in a new process', 'backlog', 'jobs/s'),
  ...Object.entries({
    definitions: 'Run a backlog of 200 definitions',
    tuned: 'Run a backlog with tuned settings, keeping finished jobs',
    writing: 'The same with handlers that write',
    limits: 'Run a backlog with a concurrency limit per key',
    mysql: 'Run a backlog on MySQL',
  }).map(([name, label]) => ({ ...mainTargets.find(({ cell }) => cell === name), label })),
  scenario('Run the empty steps of a long workflow', 'steps-long', 'steps/s'),
  scenario('Run steps that insert a row', 'steps-transactional', 'steps/s'),
];

/** The rows of "What features cost": label, cell, figure, and the variants with and without the feature. */
const features = [
  ['Run jobs of 200 keys, with a concurrency of two per key', 'limits', 'jobs/s', 'ours, two per key', 'ours'],
  ['Run the jobs of one ordered key (one run)', 'limits-ordered', 'jobs/s', 'ours'],
  ['Run jobs on MySQL instead of PostgreSQL', 'mysql', 'jobs/s', 'ours, on MySQL', 'ours, on PostgreSQL'],
  ['Run jobs on MariaDB instead of PostgreSQL', 'mysql', 'jobs/s', 'ours, on MariaDB', 'ours, on PostgreSQL'],
];

/** The cells behind each generated table of the manual. */
export const cellsOf = {
  headline: scenarios.filter(({ isHeadline }) => isHeadline).map(({ cell }) => cell),
  overview: scenarios.map(({ cell }) => cell),
  kafka: [...kafkaScenarios.map(({ cell }) => cell), ...kafkaFigures.map(([, cell]) => cell)],
  unpaired: repeated.map(({ cell }) => cell),
  features: features.map(([, cell]) => cell),
  snapshot: ['snapshot-messages'],
  'pool-sizes': ['pool-sizes'],
};

export function headline(rows) {
  const lines = measured(scenarios, rows)
    .filter(({ isHeadline }) => isHeadline)
    .map(each => [each.label, peerText(each), valueText(each), standingOf(each.values)]);

  return table(['Scenario', 'Compared with', 'Our speed ÷ theirs', 'We are'], lines, 2);
}

export function overview(rows) {
  return detailedTable(scenarios, rows);
}

export function unpaired(rows) {
  return detailedTable(repeated, rows);
}

export function batchSizes(rows) {
  const sized = [10, 200].flatMap(size => phases.flatMap(phase => inBatches('batch-sizes', size, phase)));
  return detailedTable(sized, rows);
}

export function batchHeap(rows) {
  return rows
    .filter(({ cell, figures }) => cell === 'batch-heap' && figures !== undefined)
    .map(({ figures }) => ['messages', 'heap, MiB', 'growth, MiB'].map(name => format(figures[name])))
    .map(
      ([messages, heap, growth]) =>
        `Over ${messages} NATS messages and their jobs in batches of 50, the heap after a garbage collection grew by ${growth} MiB from the first tenth on, to at most ${heap} MiB.`,
    );
}

export function kafkaTables(rows) {
  const rates = kafkaFigures.map(([label, ...series]) => [label, quartiles([...seriesOf(rows, ...series).values()])]);

  return [detailedTable(kafkaScenarios, rows), table(['measurement', 'result'], rates, 1)];
}

export function heldSnapshot(rows) {
  const lines = [
    ['`outbox.add()` with a key', 'ours', 'add()'],
    ['The relay, with keys', 'ours', 'relay'],
    ['The relay, without keys', 'ours, no keys', 'relay'],
  ].map(([label, variant, figure]) => [
    label,
    ...[`before: ${figure}`, figure].map(name =>
      quartiles([...seriesOf(rows, 'snapshot-messages', variant, name).values()]),
    ),
  ]);

  return table(['buffers per message', 'no snapshot', 'held snapshot'], lines, 1);
}

export function ratesByPoolSize(rows) {
  const lines = poolSizes.map(size => [
    size,
    ...distancesMs.map(rttMs => medianText(seriesOf(rows, 'pool-sizes', withPool(size, rttMs).name, broker), broker)),
  ]);

  return table(['pool size', ...distancesMs.map(rttMs => `${rttMs} ms`)], lines, 0);
}

export function featureCosts(rows) {
  const lines = features.map(([label, cell, figure, withIt, without]) => [
    label,
    ...[withIt, without].map(variant => medianText(seriesOf(rows, cell, variant, figure), figure)),
  ]);

  return table(['scenario', 'with the feature', 'without it'], lines, 1);
}

function scenario(label, cell, figure, overrides) {
  return { label, cell, figure, ...rate, ours: 'ours', isPeer: () => true, ...overrides };
}

function againstBoth(label, cell, figure) {
  return [byHand, graphile].map(peer => scenario(label, cell, figure, peer));
}

/** A ratio to single messages would mislead by itself, so it always comes with the ratio to hand-written batches. */
function inBatches(cell, size, [phase, figure]) {
  const note = `batches of ${size}`;
  const peers = [{ ...byHand, peerLabel: 'pg-boss, singly' }, { baseline: `pg-boss, ${note}` }];

  return peers.map(peer => scenario(`${phase}, ${note}`, cell, figure, { ours: `ours, ${note}`, ...peer }));
}

function detailedTable(listed, rows) {
  const lines = measured(listed, rows).map(each => [
    each.label,
    peerText(each),
    valueText(each),
    standingOf(each.values),
    medianText(seriesOf(rows, each.cell, each.ours, each.figure), each.figure),
  ]);

  if (lines.length === 0) return 'Not measured for this version.';
  return table(['scenario', 'compared with', 'our speed ÷ theirs', 'we are', 'our median'], lines, 2);
}

function measured(listed, rows) {
  return judge(listed, rows).filter(({ needs }) => needs === undefined);
}

function peerText({ peerLabel, baseline, peer }) {
  return peerLabel ?? baseline ?? peer.split(',')[0];
}

function standingOf(ratios) {
  if (quantile(ratios, 0.25) > 1) return 'faster';
  return quantile(ratios, 0.75) < 1 ? 'slower' : 'level';
}

function medianText(series, figure) {
  return series.size === 0 ? '–' : `${format(median([...series.values()]))} ${figure.split(' ').at(-1)}`;
}
