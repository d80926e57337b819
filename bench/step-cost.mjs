/*
 * What a workflow's step costs: Node's CPU time, statements and heap. SQLite runs in memory, so its own work counts as
 * Node's.
 *
 *   npm run bench -- step-cost [--database postgresql|sqlite] [--only Empty] [--rounds 21] [--pages 5000]
 */
import os from 'node:os';
import { parseArgs } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { startServer } from './database/server.mjs';
import { defineWorkflow, jobEntities, Jobs } from './dist/index.mjs';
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
const workflow = defineWorkflow()({ name: 'workflow', steps: ['step'] });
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
    if (name.includes(options.only)) rows.push([name, ...(await measure(workload))]);
  }
  const head = ['CPU, µs (quartiles)', 'statements'];
  console.log(`${table([options.database, ...head], rows, 1)}\n`);

  if (Number(options.pages) > 0) {
    const samples = await heapSamples(Number(options.pages));
    console.log(`Heap after each tenth of ${options.pages} pages: ${samples.map(format).join(', ')} MiB`);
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

async function measure(workload) {
  const rounds = [];
  for (const round of range(warmUpRounds + Number(options.rounds))) {
    const { micros } = await costOf(workload);
    if (round >= warmUpRounds) rounds.push(micros);
  }

  // The query log costs CPU, so statements are counted in a run of their own.
  orm.config.getLogger().setDebugMode(['query']);
  const counted = await costOf(workload);
  orm.config.getLogger().setDebugMode(false);

  return [
    `${format(median(rounds))} (${format(quantile(rounds, 0.25))}–${format(quantile(rounds, 0.75))})`,
    format(counted.statements),
  ];
}

/** Runs one job. Its CPU time includes the end of the attempt, where the executor looks for lost changes. */
async function costOf({ count, run }) {
  let began, used, sent;
  const handler = jobs.handler(workflow, async job => {
    [began, statements] = [process.cpuUsage(), 0];
    await run(job);
    sent = statements;
  });
  const unsubscribe = jobs.events.subscribe(({ event, outcome }) => {
    if (event === 'attempt_settled' && outcome === 'succeeded') used = process.cpuUsage(began);
  });
  await jobs.submit(workflow.create({}));
  await jobs.executor({ handlers: [handler] }).runUntilIdle();
  unsubscribe();
  if (used === undefined) throw new Error('The job has not succeeded.');

  return { micros: (used.user + used.system) / count, statements: sent / count };
}

async function heapSamples(count) {
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc');
  const samples = [];
  const page = async (em, n) => {
    await change(em, n, 20);
    if (n + 1 < ((samples.length + 1) * count) / 10) return;
    collectGarbage();
    samples.push(process.memoryUsage().heapUsed / 2 ** 20);
  };

  await costOf(pages(count, page));
  return samples;
}
