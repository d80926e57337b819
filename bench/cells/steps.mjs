// Preparations and groups of figures that several cells share.

export async function addAnalyzed(rig, count) {
  await rig.add(count);
  await rig.sql('analyze');
}

/** As in production: the table holds finished jobs, and statistics were gathered while no job was queued. */
export async function addHistory(rig, count) {
  await rig.pass(count);
  await rig.sql('vacuum analyze');
}

/** Drains all `count` jobs, unless `limitMs` ends first, and checks what the system claims to keep. */
export async function drainBacklog(rig, keep, count, options) {
  const result = await rig.drain(count, { isWholeBacklog: true, ...options });
  if (result.isSettled) checkKept(await rig.call('remaining'), keep, rig.scaled(count));

  return result;
}

/** Allows 1 % more, because ours keeps the row of a long attempt. */
function checkKept({ jobs, attempts = 0 }, keep, count) {
  const [expectedJobs, expectedAttempts] = { everything: [count, count], job: [count, 0], nothing: [0, 0] }[keep];
  if (Math.abs(jobs - expectedJobs) <= count / 100 && Math.abs(attempts - expectedAttempts) <= count / 100) return;

  throw new Error(`Expected ${keep} to remain of ${count} jobs, but found ${jobs} jobs and ${attempts} attempts.`);
}

export function rateAndCpu({ rate, nodeMicros, serverMicros }) {
  return { 'jobs/s': rate, 'Node CPU, µs': nodeMicros, 'server CPU, µs': serverMicros };
}

export function rateAndBuffers({ rate, buffers, serverMicros }) {
  return { 'jobs/s': rate, buffers, 'server CPU, µs': serverMicros };
}
