// Runs a test suite: by default that of `TEST_SUITE`, or else the quick one. Other arguments go to the suite's runner.
//   npm test [-- [--suite <name>] <its arguments>…]    test/README.md lists the suites
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { suites as jestSuites } from '../test/suites.mjs';
import { writeAssets } from './dashboard-assets.mjs';
import { exitWithChoices, runProgram } from './dispatch.mjs';
import { installMikroOrm } from './install-mikro-orm.mjs';
import { root } from './run.mjs';

const jest = 'node_modules/jest/bin/jest.js';
const inJest = args => runProgram(jest, args);
const inJestWithEachMajor = args => runWithEachMajor(() => [jest, ...args]);
const suites = {
  ...Object.fromEntries(Object.keys(jestSuites).map(name => [name, inJest])),
  mysql: inJestWithEachMajor,
  browser: args => inBrowser('*', args),
  'browser-actions': args => inBrowser('actions', args, { ALL_ACTIONS: '1' }),
  programs: async args => {
    installMikroOrm('6');
    process.env.DRIVERS ??= 'sqlite,postgresql,mysql,mariadb';
    await (await import('../test/support/global-setup.mjs')).default();
    const hooks = major => (major === '6' ? ['--import', './test/support/mikro-orm-hooks.mjs'] : []);
    await runWithEachMajor(major => [...hooks(major), 'test/features/steps/long-run.ts', ...args]);
    await (await import('../test/support/global-teardown.mjs')).default();
  },
  matrix: args => runProgram('test/faults/matrix/main.ts', args),
  simulation: args => runProgram('test/transports/simulation/main.ts', args),
  servers: args => runProgram('test/servers/main.ts', args),
};

const args = process.argv.slice(2);
const suite = args.includes('--suite') ? args.splice(args.indexOf('--suite'), 2)[1] : process.env.TEST_SUITE || 'quick';
if (!Object.hasOwn(suites, suite)) exitWithChoices('`--suite`', Object.keys(suites), suite);

process.env.TEST_SUITE = Object.hasOwn(jestSuites, suite) ? suite : ''; // `servers` calls `npm test` again
writeAssets();
await suites[suite](args);

function inBrowser(files, args, variables) {
  const reporters = ['spec', './test/support/node-test-reporter.mjs'].flatMap(name => [
    `--test-reporter=${name}`,
    '--test-reporter-destination=stdout',
  ]);
  const command = ['--disable-warning=ExperimentalWarning', '--test', ...reporters, ...args];
  const options = { cwd: root, stdio: 'inherit', env: { ...process.env, ...variables } };
  process.exitCode = spawnSync(process.execPath, [...command, `test/browser/${files}.test.mjs`], options).status ?? 1;
}

/** It must not block: a server that this process has started stalls when nothing reads its log. */
async function runWithEachMajor(argumentsFor) {
  for (const major of process.env.MIKRO_ORM_MAJOR ? [process.env.MIKRO_ORM_MAJOR] : ['7', '6']) {
    const command = [...process.execArgv, ...argumentsFor(major)];
    const env = { ...process.env, MIKRO_ORM_MAJOR: major };
    const [status] = await once(spawn(process.execPath, command, { cwd: root, stdio: 'inherit', env }), 'exit');
    if (status !== 0) process.exitCode = 1;
  }
}
