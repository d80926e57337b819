// Runs the checks that must pass before a merge. CI runs the same list, `npm test` first.
//   npm run check [-- --except <step>]…    every step but `site`; ends with the failures and `N passed, M failed`, counting each test and each other step
//   npm run check -- <step> [<its arguments>…]
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { readResults } from '../test/support/results.mjs';
import { exitWithChoices } from './dispatch.mjs';
import { root } from './run.mjs';

const node = [process.execPath, '--disable-warning=ExperimentalWarning'];
const npm = ['npm', 'run', '--silent'];
const suite = name => [...npm, 'test', '--', '--suite', name];

const steps = {
  format: ['oxfmt', '--check'],
  lint: [...npm, 'lint', '--'],
  files: [...node, 'scripts/check-files.mjs'],
  typecheck: [...npm, 'typecheck', '--'],
  'typecheck-v6': [...node, 'scripts/typecheck-v6.mjs'],
  test: suite('quick'),
  rest: suite('rest'),
  v6: suite('v6'),
  mysql: suite('mysql'),
  'install-kafka': [...node, 'scripts/install-kafka.ts'],
  kafka: suite('kafka'),
  browser: suite('browser'),
  package: [...node, 'scripts/check-package.mjs'],
  hosts: [...node, 'scripts/check-hosts.mjs'],
  site: [...npm, 'docs', '--', 'site'],
  examples: [...node, 'scripts/check-example.mjs'],
};

/**
 * The suites often wait for leases and timeouts. These steps have no deadlines, so they use the idle time, at the lowest priority.
 * `hosts` uses the `dist` that `package` has built, so they share a lane.
 */
const backgroundLanes = [
  ['typecheck-v6', 'typecheck', 'files', 'lint', 'format'],
  ['package', 'hosts'],
  ['install-kafka'],
];

/** The whole check leaves out the browser tests that repeat another at a second screen size. */
const browserVariants = ': 1280 px$|, on a phone$';

const args = process.argv.slice(2);
const only = args[0]?.startsWith('-') ? undefined : args.shift();
const except = args.filter((argument, index, all) => all[index - 1] === '--except');
const unknown = [only ?? [], except].flat().find(step => !Object.hasOwn(steps, step));
if (unknown !== undefined) exitWithChoices('A step', Object.keys(steps), unknown);

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-results-'));
// CI passes in the results and the seconds of what it ran before: the installation and `npm test`.
const results = process.env.TEST_RESULTS ? readResults(process.env.TEST_RESULTS) : [];
const secondsBefore = JSON.parse(process.env.TEST_SECONDS ?? '{}');
const durations = Object.entries(secondsBefore).map(([step, seconds]) => durationOf(step, seconds * 1000));
const slowest = slowestOf('test', results);

await (only === undefined ? runAll() : runStep(only, { stepArgs: args }));
fs.rmSync(folder, { recursive: true });

const passed = results.reduce((sum, result) => sum + result.passed, 0);
const failures = results.flatMap(result => result.failures);
const totalMs = Object.values(secondsBefore).reduce((sum, seconds) => sum + seconds * 1000, performance.now());
if (slowest.length > 0) console.log(`\nSlowest files\n${slowest.join('\n')}`);
console.log(`\nSteps\n${[...durations, durationOf('total', totalMs)].join('\n')}`);
if (failures.length > 0) console.log(`\n${summaryOf(failures)}`);
console.log(`\n${passed} passed, ${failures.length} failed`);
process.exitCode = failures.length === 0 && passed > 0 ? 0 : 1;

async function runAll() {
  const suitesDone = Promise.withResolvers();
  const background = new Map();
  for (const lane of backgroundLanes) {
    let previous = Promise.resolve();
    for (const step of lane) {
      previous = previous.then(() => runStep(step, { isBuffered: true, backgroundUntil: suitesDone.promise }));
      background.set(step, previous);
    }
  }

  await runStep('test');
  await runStep('rest');
  await background.get('typecheck-v6'); // it installs MikroORM 6
  for (const step of ['v6', 'mysql']) await runStep(step);
  await background.get('install-kafka');

  // Kafka's tests mostly wait, which leaves the CPU to the sample applications, and then to the browser and the examples.
  suitesDone.resolve();
  await Promise.all([
    runStep('kafka'),
    background
      .get('hosts')
      .then(() =>
        Promise.all([
          runStep('browser', { stepArgs: [`--test-skip-pattern=${browserVariants}`], isBuffered: true }),
          runStep('examples', { isBuffered: true }),
        ]),
      ),
  ]);
  await Promise.all(background.values());
}

/** A buffered step prints its output when it ends. A background step's stdin closes when the CPU-bound suites have ended. */
async function runStep(step, { stepArgs = [], isBuffered = false, backgroundUntil } = {}) {
  if (only === undefined && except.includes(step)) return;
  if (!isBuffered) console.log(`\n== ${step}`);

  const [command, ...commandArgs] = steps[step];
  const start = performance.now();
  const file = path.join(folder, step);
  const child = spawn(command, [...commandArgs, ...stepArgs], {
    cwd: root,
    env: {
      ...process.env,
      REQUIRE_SERVERS: '1',
      DRIVERS: undefined,
      TEST_RESULTS: file,
      // The suites and examples start hundreds of processes that load the same modules.
      ...(!backgroundLanes.flat().includes(step) && {
        NODE_COMPILE_CACHE: path.join(root, 'node_modules/.cache/compiled'),
      }),
      TEST_IN_BACKGROUND: backgroundUntil && '1',
    },
    stdio: isBuffered ? [backgroundUntil ? 'pipe' : 'ignore', 'pipe', 'pipe'] : 'inherit',
  });
  if (backgroundUntil && child.pid !== undefined) {
    os.setPriority(child.pid, os.constants.priority.PRIORITY_LOW);
    void backgroundUntil.then(() => child.stdin.destroy());
  }

  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream?.setEncoding('utf8').on('data', text => (output += text));
  const [status] = await once(child, 'close').catch(error => {
    output += error.message;
    return [1];
  });

  if (isBuffered) console.log(`\n== ${step}\n${output}`.trimEnd());
  const own = readResults(file);
  if (status === 0 && own.length === 0) own.push({ passed: 1, failures: [] });
  if (status !== 0 && own.every(result => result.failures.length === 0)) {
    own.push({ passed: 0, failures: [{ title: step, message: output || `Exit code ${status}` }] });
  }
  results.push(...own);
  slowest.push(...slowestOf(step, own));
  durations.push(
    durationOf(step, performance.now() - start) +
      (backgroundUntil ? '  in the background' : '') +
      (status === 0 ? '' : '  failed'),
  );
}

function slowestOf(step, stepResults) {
  return stepResults
    .flatMap(result => result.timings ?? [])
    .sort((a, b) => b.ms - a.ms)
    .slice(0, 5)
    .map(({ title, ms }) => `${durationOf(step, ms)}  ${title}`);
}

function durationOf(step, ms) {
  const seconds = String(Math.round(ms / 1000));
  return `${step.padEnd(14)}${seconds.padStart(5)} s`;
}

/** CI keeps only the end of the log, so the more failures there are, the fewer lines each gets. */
function summaryOf(failures) {
  const linesEach = Math.max(1, Math.floor(12 / failures.length));

  return failures
    .flatMap(({ title, message }) => {
      const lines = stripVTControlCharacters(message)
        .split('\n')
        .filter(line => line.trim() !== '');
      return [`FAIL ${title}`, ...lines.slice(0, linesEach).map(line => `  ${line.slice(0, 200)}`)];
    })
    .join('\n');
}
