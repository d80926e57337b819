import { libraryAt } from '../faults/matrix/harness/libraries.ts';
import { spawnNode, type Child } from '../support/child.ts';
import { dbNameOf, type Driver, type TestOrm } from '../support/orm.ts';

/**
 * Starts the `appOf()` of a file of this folder in a process of its own.
 *
 * @param commit the release that it uses; null for the working tree
 */
export function spawnApp<App>(file: string, commit: string | null, driver: Driver, orm: TestOrm): [App, Child] {
  const child = spawnNode('test/released/app-process.ts', [file, libraryAt(commit), driver, dbNameOf(orm)]);
  // Each `line()` adds a listener.
  child.process.stdout!.setMaxListeners(0);
  let calls = 0;
  const callOf =
    (method: string | symbol) =>
    async (...args: unknown[]) => {
      const call = ++calls;
      child.process.stdin!.write(`${JSON.stringify([call, method, ...args])}\n`);
      return (JSON.parse(await child.line(`{"call":${call},`)) as { result: unknown }).result;
    };

  return [new Proxy({}, { get: (_, method) => callOf(method) }) as App, child];
}
