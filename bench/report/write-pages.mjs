import fs from 'node:fs';
import path from 'node:path';
import { cellNamed } from '../cells.mjs';
import { settings } from '../settings.mjs';
import {
  batchHeap,
  batchSizes,
  cellsOf,
  featureCosts,
  headline,
  heldSnapshot,
  kafkaTables,
  overview,
  ratesByPoolSize,
  unpaired,
} from './comparisons.mjs';
import { measurements } from './measurements.mjs';
import { conditions, delaySentences, verdicts } from './report.mjs';
import { table } from './table.mjs';

const root = path.join(import.meta.dirname, '../..');

/** Replaces the text between the markers of every page that states a figure. */
export function writePages(results) {
  const { runs, rows } = results;
  const sections = [conditions(results), ...verdicts(rows), ...measurements(rows), '### Settings', settingsTable()];
  writeBetweenMarkers('bench/results.md', 'figures', sections);
  writeBetweenMarkers('bench/results.md', 'batches', [batchSizes(rows), ...batchHeap(rows)]);

  const setupOf = marker => {
    const shown = rows.filter(({ cell }) => cellsOf[marker].includes(cell));
    return [...setups(runs, shown), ...delaySentences(delaysOf(runs, shown))];
  };
  const write = (marker, ...parts) => writeBetweenMarkers('docs/benchmarks.md', marker, [...parts, ...setupOf(marker)]);
  write('overview', overview(rows));
  write('kafka', ...kafkaTables(rows));
  write('unpaired', unpaired(rows));
  write('features', featureCosts(rows));
  write('snapshot', heldSnapshot(rows));
  writeBetweenMarkers('docs/connection-pools.md', 'pool-sizes', [ratesByPoolSize(rows), ...setupOf('pool-sizes')]);
  writeBetweenMarkers('README.md', 'figures', [headline(rows), ...setupOf('headline')]);
}

function writeBetweenMarkers(page, marker, parts) {
  const file = path.join(root, page);
  const [begin, end] = [`<!-- ${marker} -->`, `<!-- end of ${marker} -->`];
  const [before, rest] = fs.readFileSync(file, 'utf8').split(begin);
  const [, after] = rest?.split(end) ?? [];
  if (after === undefined) throw new Error(`${page} needs a line ${begin} and, after it, a line ${end}`);

  fs.writeFileSync(file, `${before}${[begin, ...parts, end].join('\n\n')}${after}`);
}

/** One sentence for each machine and servers that contributed a measurement. */
function setups(runs, rows) {
  const sentences = runs
    .filter(({ id }) => rows.some(({ run }) => run === id))
    .map(
      ({ version, machine, versions }) =>
        `Version ${version} on ${machine}, with Node ${versions.Node} and PostgreSQL ${versions.PostgreSQL}.`,
    );

  return [...new Set(sentences)];
}

/** The delays that these rows were measured with. Of several runs with the same `rttMs`, the last one counts. */
function delaysOf(runs, rows) {
  const delays = rows.flatMap(({ run, cell, variant }) => {
    const { shape, variants } = cellNamed(cell);
    const { rttMs } = { ...shape, ...variants.find(({ name }) => name === variant) };
    return runs.find(({ id }) => id === run).delays?.filter(([asked]) => asked === rttMs) ?? [];
  });

  return [...new Map(delays)].sort(([a], [b]) => a - b);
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
