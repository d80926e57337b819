/*
 * Do latency, tables, indexes and the heap level off under a steady load, with autovacuum and retention on?
 * 1 % of the jobs fail, and are kept.
 *
 *   npm run bench -- steady [--minutes 30] [--rate 50]
 *
 * Exits with 1 if an effect is missing or repeated, or if a size or count grows by more than the failed jobs explain.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { inFreshDatabase } from './database/databases.mjs';
import { startServer } from './database/server.mjs';
import { environmentOf } from './measure/environment.mjs';
import { failEvery, startApplication } from './steady/application.mjs';
import { minutesTable, verdictOf } from './steady/report.mjs';
import { startSampler } from './steady/sampler.mjs';

const { values: options } = parseArgs({
  options: { minutes: { type: 'string', default: '30' }, rate: { type: 'string', default: '50' } },
});
const [minutes, rate] = ['minutes', 'rate'].map(positiveInteger);
const perMinute = rate * 60;

const server = await startServer({ shared_preload_libraries: 'pg_stat_statements' });
try {
  const { commit, machine, versions } = await environmentOf(server);
  const software = ['Node', 'PostgreSQL', 'MikroORM'].map(name => `${name} ${versions[name]}`).join(', ');
  console.log(`${rate} messages/s for ${minutes} min at ${commit}; ${software}; ${machine}\n`);
  await inFreshDatabase(server.url, 'steady', measure);
} finally {
  await server.stop();
}

function positiveInteger(name) {
  if (/^[1-9]\d*$/.test(options[name])) return Number(options[name]);

  console.error(`--${name} must be a positive integer, but is "${options[name]}".`);
  process.exit(2);
}

async function measure(url) {
  const total = minutes * perMinute;
  const application = await startApplication(url, { total, retention: '2m' });
  const sampler = await startSampler(url);

  const startedAt = performance.now();
  const [samples] = await Promise.all([
    sampleEachMinute(application, sampler, startedAt),
    deliverAll(application, total, startedAt),
  ]);
  await sampler.stop();
  const { booked, failed, sent } = await application.finish();

  const verdict = verdictOf(samples);
  console.log(`\n${verdict.text}\n`);
  console.log(
    `Of ${total} messages, ${booked} had their job's effect once, ${failed} a failed job, and ${sent} their outbox message sent once.`,
  );
  const declined = Math.floor(total / failEvery);
  const isComplete = booked === total - declined && failed === declined && sent === total;
  process.exitCode = isComplete && !verdict.isGrowing ? 0 : 1;
}

async function sampleEachMinute(application, sampler, startedAt) {
  const samples = [];
  console.log(minutesTable([]));

  for (let minute = 1; minute <= minutes; minute++) {
    const counts = await sampler.sampleUntil(startedAt + minute * 60_000, perMinute);
    samples.push({ minute, failed: application.failedSoFar(), ...counts, ...application.takeLatencies() });
    console.log(minutesTable(samples).split('\n').at(-1));
  }

  return samples;
}

/** An open loop: no message waits for another, and latency counts from its due time, so a stall can't hide itself. */
async function deliverAll(application, total, startedAt) {
  for (let number = 0; number < total; number++) {
    const dueAt = startedAt + (number * 1000) / rate;
    while (performance.now() < dueAt) await sleep(Math.max(1, dueAt - performance.now()));
    void application.deliver(number, dueAt);
  }
}
