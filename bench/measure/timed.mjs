import fs from 'node:fs';
import { Session } from 'node:inspector/promises';
import { ownCpu } from './processes.mjs';

/** Measures `work`, which does `done` units in this process. With a `profileFile`, it also saves a CPU profile. */
export async function timed(done, work, profileFile) {
  if (profileFile !== undefined) return profiled(profileFile, () => timed(done, work));

  const [startedAt, cpuBefore] = [performance.now(), ownCpu()];
  await work();

  const rate = (1000 * done) / (performance.now() - startedAt);
  return { done, rate, nodeMicros: (1e6 * (ownCpu() - cpuBefore)) / done };
}

async function profiled(file, work) {
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.start');

  const result = await work();
  const { profile } = await session.post('Profiler.stop');
  session.disconnect();
  fs.writeFileSync(file, JSON.stringify(profile));

  return result;
}
