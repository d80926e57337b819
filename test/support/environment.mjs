import { TestEnvironment } from 'jest-environment-node';
import { flushCompileCache } from 'node:module';
import path from 'node:path';
import vm from 'node:vm';
import { root } from '../../scripts/run.mjs';
import { isolated } from '../suites.mjs';

// A worker with an empty event loop would first free the memory of all its modules, which delays the end of the run.
// A worker that does leak a handle never gets here.
// The main process, which runs the tests in band, must reach Jest's later listener, which sets the exit code.
if (process.send) process.on('exit', () => process.exit());

/**
 * Jest's Node environment, made faster. A file runs on the databases for which its suite lists it, unless `DRIVERS` has none of them.
 * Another suite runs the files in `repeated` on the memory store; see `describeInMemory`.
 */
export default class extends TestEnvironment {
  #callersFolder = process.cwd();
  #needsMysql;
  #ownServers = [];

  constructor({ projectConfig, globalConfig }, context) {
    // Jest wraps the global object in a proxy, so each use of `Object`, `Date` or `Promise` would be a call into C++ that V8
    // can't optimize. The file still gets a context of its own, with an ordinary global object.
    const { createContext } = vm;
    vm.createContext = () => createContext(vm.constants.DONT_CONTEXTIFY);
    try {
      super({ projectConfig, globalConfig }, context);
    } finally {
      vm.createContext = createContext;
    }

    const { files = {}, repeated = [] } = projectConfig.testEnvironmentOptions;
    const file = path.relative(path.join(projectConfig.rootDir, 'test'), context.testPath);
    this.isIsolated = isolated.includes(file);
    this.#needsMysql = file.startsWith('mysql/');
    if (repeated.includes(file)) {
      this.global.process.env.TEST_IS_REPEATED = '1';
    }

    const chosen = (process.env.DRIVERS?.split(',') ?? Object.keys(files)).filter(each => files[each]?.includes(file));
    if (chosen.length > 0) {
      this.global.process.env.DRIVERS = chosen.join();
    }
  }

  async setup() {
    await super.setup();
    process.chdir(root); // Jest may be called in a subfolder

    // Outside the `mysql` suites, the global setup has not started these servers.
    const { env } = this.global.process;
    if (this.#needsMysql && !/mysql|mariadb/.test(env.DRIVERS ?? '')) {
      const { startMysqlServers } = await import('./global-setup.mjs');
      env.DRIVERS = 'mysql,mariadb';
      this.#ownServers = await startMysqlServers(env);
    }
  }

  async teardown() {
    for (const server of this.#ownServers) await server.stop();
    process.chdir(this.#callersFolder);

    // Node would write thousands of cache files when the worker exits, and Jest reports a slow exit as a leak.
    flushCompileCache();

    await super.teardown();
  }
}
