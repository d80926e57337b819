// Installs the peers, builds the library, then runs a benchmark: by default the comparison with other job queues.
//   npm run bench [-- [claim-growth|compare|dashboard|dead-letters|kafka|profile|relay|sizing|steady|step-cost|telemetry] <its arguments>…]
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { programOf, runProgram } from '../scripts/dispatch.mjs';

const root = path.join(import.meta.dirname, '..');
const names = [
  'main',
  'claim-growth',
  'compare',
  'dashboard',
  'dead-letters',
  'kafka',
  'profile',
  'relay',
  'sizing',
  'steady',
  'step-cost',
  'telemetry',
];
const [program, args] = programOf(Object.fromEntries(names.map(name => [name, `bench/${name}.mjs`])), 'bench/main.mjs');

if (!isInstalled()) {
  run('npm', ['ci', '--no-audit', '--no-fund', '--ignore-scripts', '--loglevel=error'], import.meta.dirname);
}
// A report renders stored results, so it needs no build.
if (!args.includes('--report')) {
  run('npx', ['tsdown', '--log-level', 'error', '--no-dts', '--format', 'esm', '--out-dir', 'bench/dist'], root);
}
await runProgram(program, args);

function isInstalled() {
  const changedAt = file => fs.statSync(path.join(import.meta.dirname, file), { throwIfNoEntry: false })?.mtimeMs ?? 0;
  return changedAt('node_modules/.package-lock.json') > changedAt('package-lock.json');
}

function run(command, args, cwd) {
  const { status } = spawnSync(command, args, { cwd, stdio: ['ignore', 'inherit', 'inherit'] });
  if (status !== 0) process.exit(status ?? 1);
}
