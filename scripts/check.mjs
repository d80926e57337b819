// Runs the checks that must pass before a merge. CI runs the same list, `npm test` first.
//   npm run check [-- --except <step>]…    every step; ends with `N passed, M failed`, counting each test and each other step
//   npm run check -- <step> [<its arguments>…]
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { exitWithChoices } from './dispatch.mjs';
import { root } from './run.mjs';

const node = [process.execPath, '--disable-warning=ExperimentalWarning'];
const npm = ['npm', 'run', '--silent'];
const suite = name => [...npm, 'test', '--', '--suite', name];

const steps = {
  format: ['prettier', '--check', '.', '--log-level', 'warn'],
  lint: [...npm, 'lint', '--'],
  files: [...node, 'scripts/check-files.mjs'],
  typecheck: [...npm, 'typecheck', '--'],
  'typecheck-v6': [...node, 'scripts/typecheck-v6.mjs'],
  test: suite('quick'),
  rest: suite('rest'),
  v6: suite('v6'),
  oldest: suite('oldest'),
  mysql: suite('mysql'),
  browser: suite('browser'),
  package: [...node, 'scripts/check-package.mjs'],
  hosts: [...node, 'scripts/check-hosts.mjs'],
  examples: [...node, 'scripts/check-example.mjs'],
};

/** Each of these keeps only one core busy, so two run at a time. The slowest come first. */
const parallelSteps = ['lint', 'typecheck-v6', 'typecheck', 'package', 'browser', 'examples', 'format', 'files'];

const args = process.argv.slice(2);
const only = args[0]?.startsWith('-') ? undefined : args.shift();
const except = args.filter((argument, index, all) => all[index - 1] === '--except');
const unknown = [only ?? [], except].flat().find(step => !Object.hasOwn(steps, step));
if (unknown !== undefined) exitWithChoices('A step', Object.keys(steps), unknown);

// CI passes this file in, with the counts of what it ran before.
const counts =
  process.env.TEST_COUNTS ?? path.join(fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-counts-')), 'counts');

const env = { ...process.env, REQUIRE_SERVERS: '1', DRIVERS: undefined, TEST_COUNTS: counts };
const durations = [];

if (only !== undefined) {
  runStep(only, args);
} else {
  const waiting = parallelSteps.filter(step => !except.includes(step)).values();
  await Promise.all([runInTurn(waiting), runInTurn(waiting)]);
  for (const step of Object.keys(steps).filter(step => ![...parallelSteps, ...except].includes(step))) runStep(step);
}

const [passed, failed] = total();
if (!process.env.TEST_COUNTS) fs.rmSync(path.dirname(counts), { recursive: true });

console.log(`\n${[...durations, durationOf('total', 0)].join('\n')}`);
console.log(`\n${passed} passed, ${failed} failed`);
process.exitCode = failed === 0 && passed > 0 ? 0 : 1;

function runStep(step, stepArgs = []) {
  console.log(`\n== ${step}`);
  const [before, start] = [total(), performance.now()];
  const [command, ...commandArgs] = steps[step];
  const { status } = spawnSync(command, [...commandArgs, ...stepArgs], {
    cwd: root,
    stdio: 'inherit',
    env,
  });
  const after = total();
  durations.push(durationOf(step, start, status));

  if (status !== 0 && after[1] === before[1]) add(0, 1);
  if (status === 0 && after[0] === before[0]) add(1, 0);
}

/** Prints the output of each step when it ends, so that two steps don't mix their lines. */
async function runInTurn(waiting) {
  for (const step of waiting) {
    const [command, ...commandArgs] = steps[step];
    const start = performance.now();
    const child = spawn(command, commandArgs, { cwd: root, env, stdio: ['ignore', 'pipe', 'pipe'] });
    const output = [];
    for (const stream of [child.stdout, child.stderr]) stream.on('data', chunk => output.push(chunk));
    const [status] = await once(child, 'close').catch(error => {
      output.push(Buffer.from(error.message));
      return [1];
    });

    console.log(`\n== ${step}\n${Buffer.concat(output)}`.trimEnd());
    durations.push(durationOf(step, start, status));
    if (status === 0) add(1, 0);
    else add(0, 1);
  }
}

function durationOf(step, start, status = 0) {
  const seconds = String(Math.round((performance.now() - start) / 1000));
  return `${step.padEnd(14)}${seconds.padStart(5)} s${status === 0 ? '' : '  failed'}`;
}

function add(passed, failed) {
  fs.appendFileSync(counts, `${passed} ${failed}\n`);
}

function total() {
  const lines = fs.existsSync(counts) ? fs.readFileSync(counts, 'utf8').split('\n').filter(Boolean) : [];

  return lines
    .map(line => line.split(' ').map(Number))
    .reduce(([passed, failed], [p, f]) => [passed + p, failed + f], [0, 0]);
}
