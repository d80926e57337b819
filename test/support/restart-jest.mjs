// The tests need a Node that runs TypeScript, and Jest's sandbox needs a flag for ES modules. `npx jest` and editors pass no flag,
// and editors may use an older Node than the one in package.json, so this module repeats their command with what is missing.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import inspector from 'node:inspector';
import { createRequire } from 'node:module';
import path from 'node:path';
import vm from 'node:vm';

const node = process.features.typescript ? process.execPath : createRequire(import.meta.url).resolve('node/bin/node');

if (node !== process.execPath || vm.SourceTextModule === undefined) {
  const flags = [...process.execArgv, '--experimental-vm-modules', '--disable-warning=ExperimentalWarning'];
  // Jest would resolve these paths from the root, even if it is called in a subfolder.
  const args = process.argv.slice(1).map(argument => (/^\.\.?\//.test(argument) ? path.resolve(argument) : argument));
  const PATH = path.join(import.meta.dirname, '../../node_modules/.bin') + path.delimiter + process.env.PATH;

  inspector.close(); // frees the port of `--inspect`
  const jest = spawn(node, [...flags, ...args], { stdio: 'inherit', env: { ...process.env, PATH } });
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => jest.kill(signal));

  const [status] = await once(jest, 'exit');
  process.exit(status ?? 1);
}
