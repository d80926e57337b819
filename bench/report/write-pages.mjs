import fs from 'node:fs';
import path from 'node:path';
import { median } from '../measure/numbers.mjs';
import { settings } from '../settings.mjs';
import { mainTargets } from '../targets.mjs';
import { bestPeer, seriesOf } from './judge.mjs';
import { measurements } from './measurements.mjs';
import { conditions, verdicts } from './report.mjs';
import { format, table } from './table.mjs';

const root = path.join(import.meta.dirname, '../..');

/** The first rows of the overview. They name the best peer, although the targets of these cells name pg-boss. */
const pipeline = {
  consume: scenario('Consume a message: commit its receipt, a row, a job and an outbox message', 'pipeline', 'consume: messages/s'),
  consumeAt2ms: scenario('The same with a round trip of 2 ms', 'pipeline-2ms', 'consume: messages/s'),
  run: scenario('Run that job, which updates the row in a transaction', 'pipeline', 'run: jobs/s'),
  runAt2ms: scenario('The same with a round trip of 2 ms', 'pipeline-2ms', 'run: jobs/s'),
  backlog: scenario("From a NATS message to its job's committed effect, with a backlog", 'broker-to-effect', 'messages/s'),
  single: scenario('The same for a single message', 'broker-to-effect', 'p50, ms', 'lower'),
}; // prettier-ignore

/** The other rows of the overview: each cell's first target, under a label that needs no knowledge of the harness. */
const overviewLabels = {
  drain: 'Run a backlog of empty jobs, ten at once',
  definitions: 'The same with 200 definitions',
  latency: 'Start a job that another process staged',
  stage: 'Enqueue in a transaction, one caller',
  bulk: 'Enqueue in bulk',
  tuned: 'Run a backlog with tuned settings, keeping finished jobs',
  sqlite: 'Run a backlog on SQLite',
  mysql: 'Run a backlog on MySQL',
};

/** The rows of "What features cost": label, cell, figure, and the variants with and without the feature. */
const features = [
  ['Run jobs that store a small result', 'features', 'jobs/s', 'ours, with a result', 'ours'],
  ['Run jobs that have `onFailure`', 'features', 'jobs/s', 'ours, with onFailure', 'ours'],
  ['Submit with `dedupe: { key }`, one caller', 'features', 'submits/s', 'ours, dedupe while active', 'ours'],
  ["The same with `while: 'waiting'`", 'features', 'submits/s', 'ours, dedupe while waiting', 'ours'],
  ['Run jobs of 200 keys, with a concurrency of two per key', 'limits', 'jobs/s', 'ours, two per key', 'ours'],
  ['Run the jobs of one ordered key (one run)', 'limits-ordered', 'jobs/s', 'ours'],
  ['Run jobs through PgBouncer (one run)', 'stacks', 'jobs/s', 'ours, PgBouncer', 'ours'],
  ['Run jobs on MySQL instead of PostgreSQL', 'mysql', 'jobs/s', 'ours, on MySQL', 'ours, on PostgreSQL'],
  ['Run jobs on MariaDB instead of PostgreSQL', 'mysql', 'jobs/s', 'ours, on MariaDB', 'ours, on PostgreSQL'],
];

/** Replaces the text between the markers of every page that states a figure. */
export function writePages(results) {
  const { rows } = results;
  const sections = [conditions(results), ...verdicts(rows), ...measurements(rows), '### Settings', settingsTable()];
  writeBetweenMarkers('bench/results.md', 'figures', sections);
  writeBetweenMarkers('docs/benchmarks.md', 'overview', [overview(rows)]);
  writeBetweenMarkers('docs/benchmarks.md', 'features', [featureCosts(rows)]);
  writeBetweenMarkers('docs/benchmarks.md', 'machine', machines(results));

  const sentence = headline(results);
  if (sentence !== undefined) writeBetweenMarkers('README.md', 'figures', [...pipelineHeadline(rows), sentence]);
}

function writeBetweenMarkers(page, marker, parts) {
  const file = path.join(root, page);
  const [begin, end] = [`<!-- ${marker} -->`, `<!-- end of ${marker} -->`];
  const [before, rest] = fs.readFileSync(file, 'utf8').split(begin);
  const [, after] = rest?.split(end) ?? [];
  if (after === undefined) throw new Error(`${page} needs a line ${begin} and, after it, a line ${end}`);

  fs.writeFileSync(file, `${before}${[begin, ...parts, end].join('\n\n')}${after}`);
}

function scenario(label, cell, figure, prefers = 'higher') {
  return { label, cell, figure, prefers, ours: 'ours', isPeer: ({ system }) => system !== 'orm-only' };
}

function overview(rows) {
  const others = Object.entries(overviewLabels).map(([name, label]) => ({
    ...mainTargets.find(({ cell }) => cell === name),
    label,
  }));

  return comparisonTable(comparisons([...Object.values(pipeline), ...others], rows));
}

/** A line for each scenario in which ours and a peer have been measured. */
function comparisons(scenarios, rows) {
  return scenarios.flatMap(each => {
    const [peer, ours] = [bestPeer(each, rows), seriesOf(rows, each.cell, each.ours, each.figure)];
    if (peer === undefined || ours.size === 0) return [];

    return [[each.label, peer.name.split(',')[0], medianText(peer.series, each.figure), medianText(ours, each.figure)]];
  });
}

function medianText(series, figure) {
  return series.size === 0 ? '–' : `${format(median([...series.values()]))} ${figure.split(' ').at(-1)}`;
}

function comparisonTable(lines) {
  return table(['scenario', 'best peer', 'its median', 'our median'], lines, 2);
}

function featureCosts(rows) {
  const lines = features.map(([label, cell, figure, withIt, without]) => [
    label,
    ...[withIt, without].map(variant => medianText(seriesOf(rows, cell, variant, figure), figure)),
  ]);

  return table(['scenario', 'with the feature', 'without it'], lines, 1);
}

/** One sentence for each setup that contributed a measurement. */
function machines({ runs, rows }) {
  const sentences = runs
    .filter(({ id }) => rows.some(({ run }) => run === id))
    .map(
      ({ machine, versions }) =>
        `Measured on ${machine}, with Node ${versions.Node} and PostgreSQL ${versions.PostgreSQL}.`,
    );

  return [...new Set(sentences)];
}

function pipelineHeadline(rows) {
  const lines = comparisons([pipeline.consume, pipeline.run, pipeline.backlog, pipeline.single], rows);
  const introduction = [
    'The table compares this library with the same work written by hand with MikroORM and another job queue, which gives',
    '[fewer guarantees](docs/benchmarks.md#the-message-pipeline).',
  ].join('\n');

  return lines.length === 0 ? [] : [introduction, comparisonTable(lines)];
}

/** Undefined until both of its figures have been measured. */
function headline({ runs, rows }) {
  const ours = (cell, figure) => median([...seriesOf(rows, cell, 'ours', figure).values()]);
  const [latency, rate] = [ours('latency', 'p50, ms'), ours('drain', 'jobs/s')];
  if (Number.isNaN(latency + rate)) return undefined;
  const { machine, versions } = runs.find(({ id }) => id === rows.find(({ cell }) => cell === 'latency').run);

  return [
    `With default options, a job staged in one process starts in another after ${latency.toFixed(1)} ms (median, including the commit). One`,
    `executor with ten slots and a pool of 12 runs about ${rate.toLocaleString('en', { maximumSignificantDigits: 2 })} empty jobs per second. Measured on ${machine.split(',')[0]} shared with PostgreSQL ${parseInt(versions.PostgreSQL)}, with \`fsync\` on and no`,
    'network delay; see [Benchmarks](docs/benchmarks.md).',
  ].join('\n');
}

function settingsTable() {
  const rows = Object.entries(settings).flatMap(([system, bySetting]) =>
    Object.entries(bySetting).map(([setting, options]) => [system, setting, textOf(options)]),
  );

  return table(['system', 'setting', 'options'], rows, 3);
}

function textOf(options) {
  const text = JSON.stringify(options).slice(1, -1).replaceAll('"', '').replaceAll(':', ': ').replaceAll(',', ', ');
  return text === '' ? 'none' : `\`${text}\``;
}
