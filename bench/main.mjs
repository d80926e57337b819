// Compares job libraries side by side. The options are described in README.md.
import path from 'node:path';
import { parseArgs, stripVTControlCharacters } from 'node:util';
import { installMikroOrm } from '../scripts/install-mikro-orm.mjs';
import { measureDelays } from './database/delay-proxy.mjs';
import { mysqlVersions } from './database/mysql.mjs';
import { positiveInteger, positiveNumber } from './flags.mjs';
import { environmentOf, version } from './measure/environment.mjs';
import { kafkaVersions } from './messaging/kafka-topic.mjs';
import { planOf } from './plan.mjs';
import { judge } from './report/judge.mjs';
import { report } from './report/report.mjs';
import { format, quartiles } from './report/table.mjs';
import { writePages } from './report/write-pages.mjs';
import { ofVersion, readResults, saveResults, withRow } from './results-file.mjs';
import { runPaired, runVariant } from './rig/run-cell.mjs';
import { startCountingServer } from './rig/with-database.mjs';
import { minRepeats, minRounds, targets } from './targets.mjs';

const published = path.join(import.meta.dirname, 'results.jsonl');
const scratch = path.join(import.meta.dirname, 'results', 'latest.jsonl');

const options = parseOptions();
const file = options.results ?? (options.write || options.report ? published : scratch);
const stored = file === scratch && !options.missing ? { runs: [], rows: [] } : readResults(file);
let results = options.report ? ofVersion(stored) : ofVersion(stored, version);
const plan = planOf(options);

if (!options.report) await measure(options.missing ? withoutCompleteCells(plan) : plan);
const selected = { ...results, rows: results.rows.filter(row => plan.some(({ cell }) => cell.name === row.cell)) };
if (selected.rows.length === 0) throw new Error(`There are no results for this selection in ${file}.`);

console.log(report(selected));
if (options.write) writePages(results);
conclude(selected);

function parseOptions() {
  const flag = { type: 'boolean', default: false };
  const { values } = parseArgs({
    options: {
      only: { type: 'string', default: '' },
      must: flag,
      paired: flag,
      manual: flag,
      missing: flag,
      systems: { type: 'string', default: '' },
      repeats: { type: 'string' },
      rounds: { type: 'string' },
      scale: { type: 'string', default: '1' },
      statements: flag,
      results: { type: 'string' },
      report: flag,
      write: flag,
    },
  });
  const [only, systems] = [values.only, values.systems].map(list => list.split(',').filter(Boolean));
  const [repeats, rounds] = ['repeats', 'rounds'].map(name => positiveInteger(values, name));
  const scale = positiveNumber(values, 'scale');

  if (values.write && (repeats < minRepeats || rounds < minRounds)) {
    throw new Error(`--write needs at least ${minRepeats} repeats and ${minRounds} rounds.`);
  }
  if (values.write && (scale !== 1 || systems.length > 0 || values.results !== undefined)) {
    throw new Error('--write excludes --scale, --systems and --results.');
  }
  return { ...values, only, systems, repeats, rounds, minRounds, scale };
}

function withoutCompleteCells(measurements) {
  const isStored = ({ cell, variants, repeat }) =>
    variants.every(({ name }) =>
      results.rows.some(row => row.figures && row.cell === cell.name && row.variant === name && row.repeat === repeat),
    );
  const incomplete = new Set(measurements.filter(each => !isStored(each)).map(({ cell }) => cell));

  return measurements.filter(({ cell }) => incomplete.has(cell));
}

async function measure(measurements) {
  if (measurements.some(({ variants }) => variants.some(({ mikroOrm }) => mikroOrm === 6))) {
    installMikroOrm('6');
  }
  const shapes = measurements.flatMap(({ cell, variants }) => variants.map(each => ({ ...cell.shape, ...each })));
  const delays = await measureDelays(shapes);
  const server = await startCountingServer();

  try {
    const run = { id: new Date().toISOString(), scale: options.scale, ...(await environmentOf(server)), delays };
    for (const [index, { cell, variants, repeat }] of measurements.entries()) {
      const rows = await (cell.turns
        ? runPaired(cell, variants, options)
        : runVariant(server, cell, variants[0], options));
      Object.assign(run.versions, mysqlVersions, kafkaVersions);

      for (const { error, ...row } of rows) {
        const failure = error && { error: stripVTControlCharacters(error.message).split('\n')[0] };
        results = withRow(results, run, { cell: cell.name, repeat, ...row, ...failure });

        const [[figure, value] = []] = Object.entries(row.figures ?? {});
        const progress = `${index + 1}/${measurements.length} ${cell.name}: ${row.variant} (${format(row.seconds)} s):`;
        console.error(progress, error ?? `${figure} ${quartiles([value].flat())}`);
      }
      saveResults(file, results);
    }
  } finally {
    await server.stop();
  }
}

/** Times depend on the machine, so only failures and counts decide the exit code. Targets assume the full scale. */
function conclude({ runs, rows }) {
  const failed = new Set(rows.filter(row => row.error !== undefined).map(row => row.cell));
  const atFullScale = rows.filter(row => runs.find(({ id }) => id === row.run).scale === 1);
  const missed = judge(targets, atFullScale).filter(({ isMet }) => isMet === false);

  if (failed.size > 0) console.error(`Failed cells: ${[...failed].join(',')}`);
  for (const { name, isEnforced } of missed) console.error(`${isEnforced ? 'Failed' : 'Missed'}: ${name}`);
  if (failed.size > 0 || missed.some(({ isEnforced }) => isEnforced)) process.exitCode = 1;
}
