import fs from 'node:fs';
import path from 'node:path';
import { median } from '../measure/numbers.mjs';
import { settings } from '../settings.mjs';
import { mainTargets } from '../targets.mjs';
import { judge, seriesOf } from './judge.mjs';
import { measurements } from './measurements.mjs';
import { conditions, verdicts } from './report.mjs';
import { format, table } from './table.mjs';

const root = path.join(import.meta.dirname, '../..');

/** The rows of the overview: each cell's first target, under a label that needs no knowledge of the harness. */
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

/** Replaces the text between the markers of every page that states a figure. */
export function writePages(results) {
  const { rows } = results;
  const sections = [conditions(results), ...verdicts(rows), ...measurements(rows), '### Settings', settingsTable()];
  writeBetweenMarkers('docs/benchmarks.md', 'figures', sections);
  writeBetweenMarkers('docs/benchmarks.md', 'overview', [overview(rows)]);

  const sentence = headline(results);
  if (sentence !== undefined) writeBetweenMarkers('README.md', 'figures', [sentence]);
}

function writeBetweenMarkers(page, marker, parts) {
  const file = path.join(root, page);
  const [begin, end] = [`<!-- ${marker} -->`, `<!-- end of ${marker} -->`];
  const [before, rest] = fs.readFileSync(file, 'utf8').split(begin);
  const [, after] = rest?.split(end) ?? [];
  if (after === undefined) throw new Error(`${page} needs a line ${begin} and, after it, a line ${end}`);

  fs.writeFileSync(file, `${before}${[begin, ...parts, end].join('\n\n')}${after}`);
}

function overview(rows) {
  const targets = Object.keys(overviewLabels).map(name => mainTargets.find(({ cell }) => cell === name));
  const lines = judge(targets, rows)
    .filter(({ values }) => values.length > 0)
    .map(({ cell, figure, ours, peer }) => {
      const unit = figure.split(', ').at(-1);
      const valueOf = variant => `${format(median([...seriesOf(rows, cell, variant, figure).values()]))} ${unit}`;
      return [overviewLabels[cell], peer.split(',')[0], valueOf(peer), valueOf(ours)];
    });

  return table(['scenario', 'best peer', 'its median', 'our median'], lines, 2);
}

/** Undefined until both of its figures have been measured. */
function headline({ runs, rows }) {
  const ours = (cell, figure) => median([...seriesOf(rows, cell, 'ours', figure).values()]);
  const [latency, rate] = [ours('latency', 'p50, ms'), ours('drain', 'jobs/s')];
  if (Number.isNaN(latency + rate)) return undefined;
  const { machine, versions } = runs.find(({ id }) => id === rows.find(({ cell }) => cell === 'latency').run);

  return [
    `With default options, a job staged in one process starts in another after ${latency.toFixed(1)} ms (median, including the commit), and one`,
    `executor runs about ${rate.toLocaleString('en', { maximumSignificantDigits: 2 })} empty jobs per second. Measured on ${machine.split(',')[0]} shared with PostgreSQL ${parseInt(versions.PostgreSQL)}, with \`fsync\` on and no`,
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
