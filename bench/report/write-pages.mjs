import fs from 'node:fs';
import path from 'node:path';
import { median } from '../measure/numbers.mjs';
import { settings } from '../settings.mjs';
import { seriesOf } from './judge.mjs';
import { measurements } from './measurements.mjs';
import { conditions, verdicts } from './report.mjs';
import { table } from './table.mjs';

const root = path.join(import.meta.dirname, '../..');

/** Replaces the text between the markers of every page that states a figure. */
export function writePages(results) {
  const { rows } = results;
  const sections = [conditions(results), ...verdicts(rows), ...measurements(rows), '### Settings', settingsTable()];
  writeBetweenMarkers('docs/benchmarks.md', sections);

  const sentence = headline(results);
  if (sentence !== undefined) writeBetweenMarkers('README.md', [sentence]);
}

function writeBetweenMarkers(page, parts) {
  const file = path.join(root, page);
  const [begin, end] = ['<!-- figures -->', '<!-- end of figures -->'];
  const [before, rest] = fs.readFileSync(file, 'utf8').split(begin);
  const [, after] = rest?.split(end) ?? [];
  if (after === undefined) throw new Error(`${page} needs a line ${begin} and, after it, a line ${end}`);

  fs.writeFileSync(file, `${before}${[begin, ...parts, end].join('\n\n')}${after}`);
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
