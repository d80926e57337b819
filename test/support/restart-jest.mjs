// Jest's sandbox needs a flag for ES modules. `npx jest` and editors don't pass it, so this module repeats their command with it.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import inspector from 'node:inspector';
import path from 'node:path';
import vm from 'node:vm';

if (vm.SourceTextModule === undefined) {
  const flags = [...process.execArgv, '--experimental-vm-modules', '--disable-warning=ExperimentalWarning'];
  // Jest would resolve these paths from the root, even if it is called in a subfolder.
  const args = process.argv.slice(1).map(argument => (/^\.\.?\//.test(argument) ? path.resolve(argument) : argument));
  const PATH = path.join(import.meta.dirname, '../../node_modules/.bin') + path.delimiter + process.env.PATH;

  inspector.close(); // frees the port of `--inspect`
  const jest = spawn(process.execPath, [...flags, ...args], { stdio: 'inherit', env: { ...process.env, PATH } });
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => jest.kill(signal));

  const [status] = await once(jest, 'exit');
  process.exit(status ?? 1);
}
