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

/**
 * The parts of a paired cell in which each turn runs a backlog of `count` jobs. The rate leaves out the first quarter,
 * during which the server plans the statements again.
 *
 * The executor stays up between turns. V8 discards the optimized code of one that has stopped, and compiling it again
 * would take half of a turn's CPU time in Node.
 */
export function pairedDrain(count, options) {
  const leadInOf = rig => rig.scaled(count / 4);
  const drain = async rig => {
    const drained = await rig.drainHeld(count, async () => {
      await rig.add(count);
      // A small sample keeps the pause between two turns short.
      await rig.sql('set default_statistics_target = 10');
      await vacuumJobs(rig, { analyzes: true });
    });
    if (drained.done !== rig.scaled(count)) throw new Error(`${rig.scaled(count)} jobs ran ${drained.done} times.`);

    const [{ done, leadInEnd, lastEnd }] = drained.reports;
    const rate = (1000 * (done - leadInOf(rig))) / (lastEnd - leadInEnd);
    return { ...rateAndCpu({ ...drained, rate }), statements: drained.statements };
  };
  const warmUp = async rig => {
    await rig.startWorkers({ leadIn: leadInOf(rig), ...options });
    for (let turn = 0; turn < 8; turn++) await drain(rig);
  };

  return { warmUp, turns: [drain] };
}

const jobTables = {
  ours: 'durable_job',
  'pg-boss': 'pgboss.job_common',
  'graphile-worker': 'graphile_worker._private_jobs',
};

/** Autovacuum is off, so each round of a paired cell would otherwise read more dead rows than the last. */
export async function vacuumJobs(rig, { analyzes = false } = {}) {
  const table = jobTables[rig.system];
  if (table !== undefined) await rig.sql(`vacuum (index_cleanup on, analyze ${analyzes}) ${table}`);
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
