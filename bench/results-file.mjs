import fs from 'node:fs';
import path from 'node:path';

/**
 * Reads `{ runs, rows }` from a JSON Lines file. A run describes a machine and its versions, and a row is one measurement:
 * `{ run, cell, variant, repeat, seconds, othersPercent }` with `figures` or `error`. In a paired cell, each figure is an array
 * with one value per round.
 */
export function readResults(file) {
  const text = fs.existsSync(file) ? fs.readFileSync(file, 'utf8') : '';
  const lines = text
    .split('\n')
    .filter(Boolean)
    .map(line => JSON.parse(line));

  return { runs: lines.filter(line => line.cell === undefined), rows: lines.filter(line => line.cell !== undefined) };
}

/** Drops what was measured for other versions of the library. By default, it keeps that of the last run. */
export function ofVersion({ runs, rows }, version = runs.at(-1)?.version) {
  const kept = runs.filter(run => run.version === version);
  return { runs: kept, rows: rows.filter(row => kept.some(({ id }) => id === row.run)) };
}

/** Replaces the file atomically, so that an interruption can't corrupt it. */
export function saveResults(file, { runs, rows }) {
  fs.mkdirSync(path.dirname(file), { recursive: true });
  fs.writeFileSync(`${file}.tmp`, [...runs, ...rows].map(line => `${JSON.stringify(line)}\n`).join(''));
  fs.renameSync(`${file}.tmp`, file);
}

/** Adds a row, and drops what other runs measured of its cell, so that no ratio mixes two runs. */
export function withRow(results, run, row) {
  const rows = [...results.rows.filter(old => old.cell !== row.cell || old.run === run.id), { run: run.id, ...row }];
  const runs = [...results.runs.filter(({ id }) => id !== run.id), run];

  return { runs: runs.filter(({ id }) => rows.some(each => each.run === id)), rows };
}
