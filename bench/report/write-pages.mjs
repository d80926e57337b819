import fs from 'node:fs';
import path from 'node:path';
import { median } from '../measure/numbers.mjs';
import { settings } from '../settings.mjs';
import { mainTargets } from '../targets.mjs';
import { comparisons } from './comparisons.mjs';
import { measurements } from './measurements.mjs';
import { conditions } from './report.mjs';
import { spread, table } from './table.mjs';

const root = path.join(import.meta.dirname, '../..');

/** Ratios against one fixed peer would mislead here: another peer has a lower latency, and plainjob isn't tuned. */
const groupsWithoutRatio = ['latency', 'SQLite drain'];

/** Replaces the results between the markers of docs/benchmarks.md. */
export function writePages(environment, rows) {
  writeBetweenMarkers('docs/benchmarks.md', [
    conditions(environment, rows),
    '### Summary',
    summary(rows),
    measurements(rows).trimEnd(),
    '### Settings',
    optionsOf(rows),
  ]);
}

function writeBetweenMarkers(page, parts) {
  const file = path.join(root, page);
  const [begin, end] = ['<!-- figures -->', '<!-- end of figures -->'];
  const [before, rest] = fs.readFileSync(file, 'utf8').split(begin);
  const [, after] = rest?.split(end) ?? [];
  if (after === undefined) throw new Error(`${page} needs a line ${begin} and, after it, a line ${end}`);

  fs.writeFileSync(file, `${before}${[begin, ...parts, end].join('\n\n')}${after}`);
}

function summary(rows) {
  const targets = mainTargets.filter(({ group }) => !groupsWithoutRatio.includes(group));

  return table(
    ['scenario', 'our setting', 'compared with', 'speed, ours ÷ theirs', 'CPU per job, ours ÷ theirs', 'result'],
    comparisons(targets, rows).map(({ name, ratios, cpuRatios, sides: [ours, theirs], isHigherBetter }) => {
      const speeds = isHigherBetter ? ratios : ratios.map(ratio => 1 / ratio);
      return [name, ours.setting, peerLabel(theirs), spread(speeds), spread(cpuRatios), standing(speeds)];
    }),
    3,
  );
}

function peerLabel({ system, setting, scenario, keep }) {
  return scenario === 'drain' ? `${system}, ${setting}, ${keep} kept` : `${system}, ${setting}`;
}

/** The result is unqualified only if every repeat agrees. */
function standing(speeds) {
  if (Math.min(...speeds) > 1) return 'faster';
  if (Math.max(...speeds) < 1) return '**slower**';
  return median(speeds) > 1 ? 'faster in most repeats' : 'slower in most repeats';
}

/** The options behind each setting that was measured. */
function optionsOf(rows) {
  const used = new Set(rows.map(({ cell }) => `${cell.system} | ${cell.setting}`));
  const all = Object.entries(settings).flatMap(([system, bySetting]) =>
    Object.entries(bySetting).map(([setting, options]) => [`${system} | ${setting}`, textOf(options)]),
  );

  return table(
    ['system', 'setting', 'options'],
    all.filter(([name]) => used.has(name)),
    3,
  );
}

function textOf(options) {
  const text = JSON.stringify(options).slice(1, -1).replaceAll('"', '').replaceAll(':', ': ').replaceAll(',', ', ');
  return text === '' ? 'none' : `\`${text}\``;
}
