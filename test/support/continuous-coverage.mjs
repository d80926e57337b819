// Jest restarts V8's coverage for each test file, and a restart removes the counters from the modules that are already loaded.
// Test files share those modules (see runner.mjs), so each process starts it once, and each file takes the counts since the previous one.
import { CoverageInstrumenter } from 'collect-v8-coverage';
import { Session } from 'node:inspector/promises';

let session;

CoverageInstrumenter.prototype.startInstrumenting = async () => {
  if (session !== undefined) return;

  session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
};

CoverageInstrumenter.prototype.stopInstrumenting = async () => {
  const { result } = await session.post('Profiler.takePreciseCoverage');
  return result;
};
