// Runs the examples and their tests, and compares their output with the `expected-output.txt` files.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { inTemporaryFolder, report, root, run } from './run.mjs';

const file = path.join(root, 'examples/outbox-handler/expected-output.txt');

if (!fs.existsSync(file)) report('example', [`missing: ${path.relative(root, file)}`]);
else await compare(fs.readFileSync(file, 'utf8'));

async function compare(expected) {
  const ofDashboard = await failuresOfDashboard();
  await inTemporaryFolder(folder => {
    fs.chmodSync(folder, 0o755); // as root, the example's PostgreSQL runs as another user
    const data = ['--data', folder];
    const twice = args => [args, [...args, '--fresh']];
    const runs = [...twice(data), ...twice(['--postgres', ...data]), ['--mysql', ...data]];

    report(`examples, their tests and ${runs.length + 3} runs`, [
      ...ofDashboard,
      ...failuresOf('test'),
      ...failuresOf('tasks', 'demo', ...data),
      ...difference(fs.readFileSync(path.join(root, 'examples/resumable-import/expected-output.txt'), 'utf8'), [
        'import',
      ]),
      ...runs.flatMap(args => difference(expected, args)),
    ]);
  });
}

function difference(expected, args) {
  const command = ['run', '--silent', 'example', '--', ...args];
  const title = ['npm', ...command].join(' ');

  try {
    const written = run('npm', command, {
      env: { ...process.env, EXAMPLE_PG_URL: undefined, EXAMPLE_MYSQL_URL: undefined },
      timeout: 120_000,
    });
    return written === expected ? [] : [`${title}: expected\n${expected}\ngot\n${written}`];
  } catch (error) {
    return [`${title}: ${error.message}`];
  }
}

function failuresOf(...args) {
  try {
    run('npm', ['run', '--silent', 'example', '--', ...args], { timeout: 120_000 });
    return [];
  } catch (error) {
    return [error.message];
  }
}

async function failuresOfDashboard() {
  const shop = spawn(process.execPath, ['--disable-warning=ExperimentalWarning', 'scripts/example.mjs', 'dashboard', '--port', '0'], {
    cwd: root,
    stdio: ['ignore', 'pipe', 'inherit'],
    timeout: 120_000,
  }); // prettier-ignore
  const ended = once(shop, 'exit');
  const [address] = await Promise.race([once(shop.stdout, 'data'), ended]);
  const page = await fetch(String(address).trim())
    .then(answer => answer.text())
    .catch(String);
  shop.kill('SIGINT');
  const [code] = await ended;

  return [
    ...(page.includes('problems need attention') ? [] : [`the dashboard example showed\n${page}`]),
    ...(code === 0 ? [] : [`the dashboard example exited with code ${code}`]),
  ];
}
