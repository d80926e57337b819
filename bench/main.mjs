// Compares job libraries side by side. The options are described in README.md.
import path from 'node:path';
import { parseArgs, stripVTControlCharacters } from 'node:util';
import { installMikroOrm } from '../scripts/install-mikro-orm.mjs';
import { mysqlVersions } from './database/mysql.mjs';
import { environmentOf } from './measure/environment.mjs';
import { planOf } from './plan.mjs';
import { judge } from './report/judge.mjs';
import { report } from './report/report.mjs';
import { format } from './report/table.mjs';
import { writePages } from './report/write-pages.mjs';
import { readResults, saveResults, withRow } from './results-file.mjs';
import { runVariant } from './rig/run-variant.mjs';
import { startCountingServer } from './rig/with-database.mjs';
import { minRepeats, targets } from './targets.mjs';

const published = path.join(import.meta.dirname, 'results.jsonl');
const scratch = path.join(import.meta.dirname, 'results', 'latest.jsonl');

const options = parseOptions();
const file = options.results ?? (options.write || options.report ? published : scratch);
let results = file === scratch && !options.missing ? { runs: [], rows: [] } : readResults(file);
const plan = planOf(options);

if (!options.report) await measure(options.missing ? withoutCompleteCells(plan) : plan);
const selected = { ...results, rows: results.rows.filter(row => plan.some(({ cell }) => cell.name === row.cell)) };
if (selected.rows.length === 0) throw new Error(`There are no results for this selection in ${file}.`);

console.log(report(selected));
if (options.write) writePages(results);
conclude(selected.rows);

function parseOptions() {
  const flag = { type: 'boolean', default: false };
  const { values } = parseArgs({
    options: {
      only: { type: 'string', default: '' },
      must: flag,
      missing: flag,
      systems: { type: 'string', default: '' },
      repeats: { type: 'string' },
      scale: { type: 'string', default: '1' },
      statements: flag,
      results: { type: 'string' },
      report: flag,
      write: flag,
    },
  });
  const [only, systems] = [values.only, values.systems].map(list => list.split(',').filter(Boolean));
  const [repeats, scale] = [values.repeats ?? minRepeats, values.scale].map(Number);

  if (!Number.isInteger(repeats) || repeats < 1 || !(scale > 0)) {
    throw new Error('--repeats must be a positive integer, and --scale a positive number.');
  }
  if (values.write && (scale !== 1 || repeats < minRepeats || systems.length > 0 || values.results !== undefined)) {
    throw new Error(`--write needs ${minRepeats} or more repeats, and excludes --scale, --systems and --results.`);
  }
  return { ...values, only, systems, repeats: values.repeats && repeats, scale };
}

function withoutCompleteCells(measurements) {
  const isStored = ({ cell, variant, repeat }) =>
    results.rows.some(
      row => row.figures && row.cell === cell.name && row.variant === variant.name && row.repeat === repeat,
    );
  const incomplete = new Set(measurements.filter(each => !isStored(each)).map(({ cell }) => cell));

  return measurements.filter(({ cell }) => incomplete.has(cell));
}

async function measure(measurements) {
  if (measurements.some(({ variant }) => variant.mikroOrm === 6)) {
    installMikroOrm('6');
  }
  const server = await startCountingServer();

  try {
    const run = { id: new Date().toISOString(), scale: options.scale, ...(await environmentOf(server)) };
    for (const [index, { cell, variant, repeat }] of measurements.entries()) {
      const { error, ...outcome } = await runVariant(server, cell, variant, options);
      const failure = error && { error: stripVTControlCharacters(error.message).split('\n')[0] };
      Object.assign(run.versions, mysqlVersions);
      results = withRow(results, run, { cell: cell.name, variant: variant.name, repeat, ...outcome, ...failure });
      saveResults(file, results);

      const [[figure, value] = []] = Object.entries(outcome.figures ?? {});
      const progress = `${index + 1}/${measurements.length} ${cell.name}: ${variant.name} (${format(outcome.seconds)} s):`;
      console.error(progress, error ?? `${figure} ${format(value)}`);
    }
  } finally {
    await server.stop();
  }
}

/** Targets are calibrated for the full scale, so a smaller run fails only if a measurement does. */
function conclude(rows) {
  const failed = new Set(rows.filter(row => row.error !== undefined).map(row => row.cell));
  // A published target must also have been measured often enough to be judged.
  const isMissed = ({ isMet = !options.write }) => !isMet;
  const missed = options.scale === 1 ? judge(targets, rows).filter(isMissed) : [];

  if (failed.size > 0) console.error(`Failed cells: ${[...failed].join(',')}`);
  if (missed.length > 0) console.error(`Missed: ${missed.map(({ name }) => name).join('; ')}`);
  if (failed.size > 0 || missed.length > 0) process.exitCode = 1;
}
