import { fork } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';

const folder = path.join(import.meta.dirname, '../host');

/** Starts ../host/host.mjs in a process of its own. `call` runs one of its commands. */
export function startHost({ system, adapter = system, hasApplication, mikroOrm, heapMiB, build, isLongLived }) {
  const preload = mikroOrm === 6 ? ['--import', path.join(folder, 'use-mikro-orm-6.mjs')] : [];
  if (build !== undefined) preload.push('--import', path.join(folder, 'use-build.mjs'));
  const heapFlags = heapMiB === undefined ? [] : [`--max-old-space-size=${heapMiB}`];
  // A process under steady load is never idle, so V8 must not shrink the heap between turns.
  if (isLongLived) heapFlags.push('--no-memory-reducer');
  const child = fork(path.join(folder, 'host.mjs'), {
    execArgv: ['--expose-gc', '--disable-warning=ExperimentalWarning', ...heapFlags, ...preload],
    env: { ...process.env, BENCH_BUILD: build },
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  const exited = once(child, 'exit');
  const pending = new Map();
  let nextId = 0;

  child.on('message', ({ id, value, error }) => {
    const { resolve, reject } = pending.get(id);
    pending.delete(id);
    if (error === undefined) resolve(value);
    else reject(new Error(error));
  });
  child.on('exit', () => pending.forEach(({ reject }) => reject(new Error(`A process of ${system} has exited.`))));

  const send = (command, options = {}) =>
    new Promise((resolve, reject) => {
      pending.set(++nextId, { resolve, reject });
      child.send({ id: nextId, command, options }, error => error && reject(error));
    });
  const loaded = send('load', { adapter, hasApplication });
  // The next call reports a failure to load.
  loaded.catch(() => {});

  return {
    loaded,
    call: (command, options) => loaded.then(() => send(command, options)),
    async kill() {
      child.kill('SIGKILL');
      await exited;
    },
  };
}
