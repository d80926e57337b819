// Runs a test file with Jest's own runner, but in the worker's context, where Node keeps MikroORM and `src` loaded and optimized.
// In Jest's sandbox, every file would load and compile those thousand modules again, which takes longer than most files' tests.
// The modules of `test` and `examples` are still loaded afresh for each file.
import { ModuleMocker } from 'jest-mock';
import { createRequire, registerHooks } from 'node:module';
import { pathToFileURL } from 'node:url';
import './cache-modules.mjs';
import './continuous-coverage.mjs';

if (process.env.TEST_COMPAT) await import('./mikro-orm-hooks.mjs');

const require = createRequire(import.meta.url);
const runInCircus = require('jest-circus/runner').default;
const ownFolders = ['../', '../../examples/'].map(folder => new URL(folder, import.meta.url).href);
const globalsUrl = new URL('globals.mjs', import.meta.url).href;
let fileNumber = 0;

registerHooks({
  resolve(specifier, context, nextResolve) {
    const resolved = nextResolve(specifier === '@jest/globals' ? globalsUrl : specifier, context);
    const [query] = /\?file=\d+$/.exec(context.parentURL ?? '') ?? [];
    const { url } = resolved;
    const isOwn = ownFolders.some(folder => url.startsWith(folder)) && !/\/node_modules\/|\?/.test(url);

    return query && isOwn && [...context.conditions].includes('import') ? { ...resolved, url: url + query } : resolved;
  },
});

export default async function runFile(globalConfig, config, environment, runtime, testPath, sendMessage) {
  if (environment.isIsolated) {
    return runInCircus(globalConfig, config, environment, runtime, testPath, sendMessage);
  }

  const mocker = new ModuleMocker(globalThis);
  const jest = { spyOn: mocker.spyOn.bind(mocker), restoreAllMocks: mocker.restoreAllMocks.bind(mocker) };
  const nodeRuntime = {
    requireInternalModule: requireCircus,
    requireModule: require,
    setGlobalsForRuntime: globals => (globalThis.__JEST_GLOBALS__ = { ...globals, jest }),
    unstable_shouldLoadAsEsm: () => true,
    unstable_importModule: file => import(`${pathToFileURL(file).href}?file=${++fileNumber}`),
    enterTestCode() {},
    leaveTestCode() {},
  };

  // The definitions with `from` register themselves by name, and other files use the same names without it.
  globalThis[Symbol.for('mikro-orm-jobs.convertingDefinitions')]?.clear();

  const before = { console, env: { ...process.env } };
  globalThis.console = environment.global.console;
  Object.assign(process.env, environment.global.process.env);
  try {
    return await runInCircus(globalConfig, config, { global: globalThis }, nodeRuntime, testPath, sendMessage);
  } finally {
    mocker.restoreAllMocks();
    globalThis.console = before.console;
    for (const name of Object.keys(process.env)) if (!(name in before.env)) delete process.env[name];
    Object.assign(process.env, before.env);
  }
}

/** Circus serves one test file: it creates its state when it is loaded, and keeps its handlers in a global. */
function requireCircus(file) {
  delete require.cache[file];
  delete globalThis[Symbol.for('EVENT_HANDLERS')];

  return require(file);
}
