/*
 * What a step costs in `defineWorkflow()` (isolated) and in `defineJob({ steps })` (shared): Node's CPU time, statements
 * and heap. SQLite runs in memory, so its own work counts as Node's.
 *
 *   npm run bench -- step-modes [--database postgresql|sqlite] [--only Empty] [--rounds 21] [--pages 5000]
 */
import os from 'node:os';
import { parseArgs } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { startServer } from './database/server.mjs';
import { defineJob, defineWorkflow, jobEntities, Jobs } from './dist/index.mjs';
import { openApplication, Purchase } from './host/application.mjs';
import { median, quantile, range } from './measure/numbers.mjs';
import { format, table } from './report/table.mjs';

const { values: options } = parseArgs({
  options: {
    database: { type: 'string', default: 'postgresql' },
    only: { type: 'string', default: '' },
    rounds: { type: 'string', default: '21' },
    pages: { type: 'string', default: '5000' },
  },
});
if (!['postgresql', 'sqlite'].includes(options.database)) {
  throw new Error(`Unknown database ${options.database}. Use postgresql or sqlite.`);
}

const [rowCount, pageSize, warmUpRounds] = [4000, 200, 5];
const definitions = {
  shared: defineJob()({ name: 'shared', steps: ['step'] }),
  isolated: defineWorkflow()({ name: 'isolated', steps: ['step'] }),
};
const modes = Object.keys(definitions);
const workloads = {
  'Empty step': steps(800, (job, name) => job.step(name, () => 1)),
  'Plain step, one row': steps(200, (job, name, n) => job.step(name, () => change(job.em, n, 1))),
  'Transactional step, one row': steps(200, (job, name, n) => job.transactionalStep(name, em => change(em, n, 1))),
  [`Page of ${pageSize} rows`]: pages(20, (em, n) => change(em, n, pageSize)),
};

let statements = 0;
const server = options.database === 'postgresql' ? await startServer() : null;
const orm = await openApplication(
  server ? { database: 'postgresql', url: `${server.url}/postgres`, connections: 10 } : { file: ':memory:' },
  { entities: jobEntities, colors: false, logger: text => void (text.includes('pragma ') || statements++) },
);
const jobs = new Jobs({ orm, logger: { info() {}, warn: console.error, error: console.error } });

try {
  await orm.schema.create();
  const purchases = range(rowCount).map(n => ({ customer: `customer ${n}`, total: 0, createdAt: new Date() }));
  await orm.em.fork().insertMany(Purchase, purchases);

  const rows = [];
  for (const [name, workload] of Object.entries(workloads)) {
    if (name.includes(options.only)) rows.push([name, ...(await compare(workload))]);
  }
  const head = ['shared, µs', 'isolated, µs', 'ratio (quartiles)', 'statements, shared', 'statements, isolated'];
  console.log(`${table([options.database, ...head], rows, 1)}\n`);

  for (const mode of Number(options.pages) > 0 ? modes : []) {
    const samples = await heapSamples(mode, Number(options.pages));
    console.log(`Heap after each tenth of ${options.pages} pages, ${mode}: ${samples.map(format).join(', ')} MiB`);
  }
  console.log(`Node ${process.version}, load average (1 min) at the end: ${os.loadavg()[0].toFixed(1)}`);
} finally {
  await orm.close();
  await server?.stop();
}

function steps(count, step) {
  const run = async job => {
    for (const n of range(count)) await step(job, `step:${n}`, n);
  };
  return { count, run };
}

function pages(count, page) {
  const run = job => job.iterate('step', 0, (em, n) => page(em, n).then(() => (n + 1 < count ? n + 1 : null)));
  return { count, run };
}

async function change(em, n, limit) {
  const rows = await em.find(Purchase, { id: { $gt: (n * limit) % rowCount } }, { orderBy: { id: 'asc' }, limit });
  for (const row of rows) row.total++;
}

async function compare(workload) {
  const rounds = [];
  for (const round of range(warmUpRounds + Number(options.rounds))) {
    const micros = {};
    // The order alternates too, so that neither mode always collects the other's garbage.
    for (const mode of round % 2 === 0 ? modes : modes.toReversed()) {
      micros[mode] = (await costOf(mode, workload)).micros;
    }
    if (round >= warmUpRounds) rounds.push(micros);
  }
  const ratios = rounds.map(({ shared, isolated }) => isolated / shared);

  // The query log costs CPU, so statements are counted in a run of their own.
  const counts = [];
  orm.config.getLogger().setDebugMode(['query']);
  for (const mode of modes) counts.push((await costOf(mode, workload)).statements);
  orm.config.getLogger().setDebugMode(false);

  return [
    ...modes.map(mode => format(median(rounds.map(micros => micros[mode])))),
    `${format(median(ratios))} (${format(quantile(ratios, 0.25))}–${format(quantile(ratios, 0.75))})`,
    ...counts.map(format),
  ];
}

/** Runs one job. Its CPU time includes the end of the attempt, where each mode looks for lost changes. */
async function costOf(mode, { count, run }) {
  let began, used, sent;
  const handler = jobs.handler(definitions[mode], async job => {
    [began, statements] = [process.cpuUsage(), 0];
    await run(job);
    sent = statements;
  });
  const unsubscribe = jobs.events.subscribe(({ event, outcome }) => {
    if (event === 'attempt_settled' && outcome === 'succeeded') used = process.cpuUsage(began);
  });
  await jobs.submit(definitions[mode].create({}));
  await jobs.executor({ handlers: [handler] }).runUntilIdle();
  unsubscribe();
  if (used === undefined) throw new Error(`The job has not succeeded in the ${mode} mode.`);

  return { micros: (used.user + used.system) / count, statements: sent / count };
}

async function heapSamples(mode, count) {
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc');
  const samples = [];
  const page = async (em, n) => {
    await change(em, n, 20);
    if (n + 1 < ((samples.length + 1) * count) / 10) return;
    collectGarbage();
    samples.push(process.memoryUsage().heapUsed / 2 ** 20);
  };

  await costOf(mode, pages(count, page));
  return samples;
}
