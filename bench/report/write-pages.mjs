import fs from 'node:fs';
import path from 'node:path';
import { cellNamed } from '../cells.mjs';
import { settings } from '../settings.mjs';
import { batchHeap, batchSizes, featureCosts, headline, kafkaTables, overview, unpaired } from './comparisons.mjs';
import { measurements } from './measurements.mjs';
import { conditions, verdicts } from './report.mjs';
import { table } from './table.mjs';

const root = path.join(import.meta.dirname, '../..');

/** Replaces the text between the markers of every page that states a figure. */
export function writePages(results) {
  const { runs, rows } = results;
  const sections = [conditions(results), ...verdicts(rows), ...measurements(rows), '### Settings', settingsTable()];
  writeBetweenMarkers('bench/results.md', 'figures', sections);
  writeBetweenMarkers('bench/results.md', 'batches', [batchSizes(rows), ...batchHeap(rows)]);

  const { paired = [], repeated = [], kafka = [] } = Object.groupBy(rows, groupOf);
  const write = (marker, ...parts) => writeBetweenMarkers('docs/benchmarks.md', marker, parts);
  write('overview', overview(rows), ...machines(runs, paired));
  write('kafka', ...kafkaTables(rows), ...machines(runs, kafka));
  write('unpaired', unpaired(rows));
  write('features', featureCosts(rows));
  write('machine', ...machines(runs, repeated));
  writeBetweenMarkers('README.md', 'figures', [headline(rows), ...machines(runs, paired)]);
}

function groupOf({ cell }) {
  const { shape, turns } = cellNamed(cell);
  if (shape?.needsKafka) return 'kafka';
  return turns === undefined ? 'repeated' : 'paired';
}

function writeBetweenMarkers(page, marker, parts) {
  const file = path.join(root, page);
  const [begin, end] = [`<!-- ${marker} -->`, `<!-- end of ${marker} -->`];
  const [before, rest] = fs.readFileSync(file, 'utf8').split(begin);
  const [, after] = rest?.split(end) ?? [];
  if (after === undefined) throw new Error(`${page} needs a line ${begin} and, after it, a line ${end}`);

  fs.writeFileSync(file, `${before}${[begin, ...parts, end].join('\n\n')}${after}`);
}

/** One sentence for each setup that contributed a measurement. */
function machines(runs, rows) {
  const sentences = runs
    .filter(({ id }) => rows.some(({ run }) => run === id))
    .map(
      ({ machine, versions }) =>
        `Measured on ${machine}, with Node ${versions.Node} and PostgreSQL ${versions.PostgreSQL}.`,
    );

  return [...new Set(sentences)];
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
