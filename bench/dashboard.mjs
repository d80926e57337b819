/*
 * Measures the statements and the response time of each dashboard page, with one million and ten million jobs.
 *
 *   npm run bench -- dashboard [--jobs 1000000,10000000] [--repeats 30] [--only jobs|messages]
 *
 * The pages of messages are measured on PostgreSQL, beside a million receipts and several kinds of dead letters.
 *
 * SQLite runs the first size only, and reports its longest statement, because that blocks the event loop.
 *
 * Ten million take some ten minutes and 10 GB of the disk.
 */
import { MikroORM } from '@mikro-orm/postgresql';
import { MikroORM as SqliteOrm } from '@mikro-orm/sqlite';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { inFreshDatabase, settleDown } from './database/databases.mjs';
import { startServer } from './database/server.mjs';
import { createDashboard } from './dist/dashboard.mjs';
import { jobEntities, Jobs } from './dist/index.mjs';
import { fillWithDeadLetters } from './growth/dead-letters.mjs';
import { fillWithExecutors } from './growth/executors.mjs';
import { fillWithJobs } from './growth/jobs-of-tenants.mjs';
import { median } from './measure/numbers.mjs';
import { format, table } from './report/table.mjs';

const { values: options } = parseArgs({
  options: {
    jobs: { type: 'string', default: '1000000,10000000' },
    repeats: { type: 'string', default: '30' },
    only: { type: 'string' },
  },
});
/** Each page with its target median in ms. `afterMs` advances the dashboard's clock before each visit, to expire caches. */
const pages = [
  ['overview', 'page=overview', 30],
  ['jobs: all', 'page=jobs', 10],
  ['jobs: all, uncached', 'page=jobs', 50, { afterMs: 15_000 }],
  ['jobs: waiting', 'page=jobs&view=waiting', 10],
  ['jobs: scheduled', 'page=jobs&view=scheduled', 50],
  ['jobs: retrying', 'page=jobs&view=retrying', 50],
  ['jobs: running', 'page=jobs&view=running', 10],
  ['jobs: succeeded', 'page=jobs&view=succeeded', 10],
  ['jobs: failed', 'page=jobs&view=failed', 10],
  ['jobs of a queue', 'page=jobs&queue=queue-7', 50],
  ['jobs of a scope', 'page=jobs&scope=tenant-7', 50],
  ['jobs of a scope, uncached', 'page=jobs&scope=tenant-7', 100, { afterMs: 15_000 }],
  ['failed jobs by text', 'page=jobs&view=failed&text=10.0.0.77', 50],
  ['all jobs by text', 'page=jobs&text=4711', 50],
  ['jobs by metadata', 'page=jobs&label=orderId%3D77', 50],
  ['an id, in all scopes', 'page=jobs&find=failed-77', 15],
  ['a failed job', 'page=job&scope=tenant-77&id=failed-77', 15],
  ['a waiting job', 'page=job&scope=tenant-77&id=queued-77', 15],
  ['groups of failed jobs', 'page=failed', 50],
  ['queues', 'page=queues', 20],
  ['queues, uncached', 'page=queues', 20, { afterMs: 2000 }],
  ['recurring jobs', 'page=recurring', 20],
  ['messages', 'page=messages', 20],
  ['executors', 'page=executors', 20],
  ['audit', 'page=audit', 20],
  ['preview: cancel all of a queue', 'page=bulk&do=bulk-cancel&view=waiting&queue=queue-7', '–'],
  ['retry 1,000 jobs', 'page=bulk&view=failed', 3000, { form: 'action=bulk-retry&confirmed=yes&until=2100-01-01' }],
];
const messagePages = [
  ['list', 'page=messages&view=received'],
  ['groups', 'page=messages&view=groups'],
  ['replays', 'page=messages&view=replays'],
  ['overview', 'page=overview'],
];
const incidents = {
  '100,000 dead letters': { letters: 100_000 },
  'the same, all queued': { letters: 100_000, queued: 100_000 },
  '50 of 500 bytes': { letters: 50 },
  '50 of 12 kB': { letters: 50, contentBytes: 12_000 },
  '50 of 20 MB': { letters: 50, contentBytes: 20e6 },
};
/** How often a form is sent: each takes a thousand of the failed jobs. */
const changes = 5;
const everything = { actor: 'bench', may: 'act', scopes: 'all' };

const server = await startServer();
try {
  if (options.only !== 'messages') await printJobPages();
  if (options.only !== 'jobs') await printMessagePages();
} finally {
  await server.stop();
}

async function printJobPages() {
  const sizes = options.jobs.split(',').map(Number);
  const measured = [];
  for (const size of sizes) measured.push(await onPostgresql(size));
  const ofSqlite = await onSqlite(sizes[0]);

  console.log(`load average (1 min) ${os.loadavg()[0].toFixed(1)}\n`);
  const head = ['page', 'statements', ...sizes.map(size => `${size.toLocaleString('en')} jobs: median, ms (worst)`)];
  const rows = pages.map(([name, , limitMs], index) => {
    const ofPage = measured.map(results => results[index]);
    const times = ofPage.map(({ times }) => `${format(median(times))} (${format(Math.max(...times))})`);
    return [
      name,
      String(Math.max(...ofPage.map(({ reads }) => reads))),
      ...times,
      String(limitMs),
      String(ofSqlite[index].longestMs),
    ];
  });
  console.log(table([...head, 'target, ms', 'SQLite: longest statement, ms'], rows, 1));
}

async function printMessagePages() {
  const rows = [];
  for (const [name, incident] of Object.entries(incidents)) {
    const fill = em => fillWithDeadLetters(em, { receipts: 1_000_000, ...incident });
    const results = await inFreshDatabase(server.url, 'dashboard', clientUrl => {
      return measure(MikroORM, { clientUrl }, messagePages, fill, () => settleDown(server.url, 'dashboard'));
    });
    rows.push([name, ...results.map(({ times }) => `${format(median(times))} (${format(Math.max(...times))})`)]);
  }

  console.log(`\nload average (1 min) ${os.loadavg()[0].toFixed(1)}\n`);
  console.log(table(['median, ms (worst); target 300', ...messagePages.map(([name]) => name)], rows, 1));
}

function withJobs(size) {
  return async em => {
    await em.transactional(em => fillWithJobs(em, size));
    await fillWithExecutors(em);
  };
}

function onPostgresql(size) {
  return inFreshDatabase(server.url, 'dashboard', clientUrl => {
    return measure(MikroORM, { clientUrl }, pages, withJobs(size), () => settleDown(server.url, 'dashboard'));
  });
}

async function onSqlite(size) {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-dashboard-'));
  try {
    const dbName = path.join(folder, 'jobs.db');
    return await measure(SqliteOrm, { dbName }, pages, withJobs(size), em => em.execute('pragma journal_mode = wal'));
  } finally {
    fs.rmSync(folder, { recursive: true });
  }
}

async function measure(Orm, database, pages, fill, afterFilling) {
  const statements = [];
  const logger = text => void statements.push(text);
  const orm = await Orm.init({ ...database, entities: jobEntities, debug: ['query'], colors: false, logger });
  await orm.schema.create();
  await fill(orm.em.fork());
  await afterFilling(orm.em.fork());

  const results = [];
  for (const page of pages) results.push(await visit(new Jobs({ orm, notifications: false }), statements, page));
  await orm.close();

  return results;
}

/** How long the page took each time after the first, and the medians of its reads and of its longest statement. */
async function visit(jobs, statements, [name, query, , { form, afterMs = 0 } = {}]) {
  const visits = [];
  const dashboard = createDashboard({ jobs, clock: { now: () => (Date.now() + visits.length * afterMs) * 1000 } });
  while (visits.length <= (form === undefined ? Number(options.repeats) : changes)) {
    statements.length = 0;
    const started = performance.now();
    const { status } = await dashboard.fetch(requestOf(query, form), everything);
    const ms = performance.now() - started;
    if (status >= 400) throw new Error(`${name}: ${status}`);
    visits.push({ ms, reads: statements.filter(isRead).length, longestMs: Math.max(...statements.map(msOf)) });
  }

  const warm = field => visits.slice(1).map(each => each[field]);
  return { times: warm('ms'), reads: median(warm('reads')), longestMs: median(warm('longestMs')) };
}

function msOf(statement) {
  return Number(/\[took (\d+) ms/.exec(statement)?.[1] ?? 0);
}

function requestOf(query, form) {
  const post = {
    method: 'POST',
    body: `${form}&request=${crypto.randomUUID()}`,
    headers: { 'sec-fetch-site': 'same-origin' },
  };
  return new Request(`http://localhost/jobs?${query}`, form === undefined ? {} : post);
}

function isRead(statement) {
  return /\b(select|with)\b/i.test(statement) && !statement.includes('statement_timeout');
}
