// Runs samples of a release, each on a new database, and prints what each did as a line of JSON:
//   node test/released/samples/run.ts <release> <page>#<number of the sample>…
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import ts from 'typescript';
import '../../project/docs/support/as-installed.mjs';
import { samplesOf } from '../../project/docs/support/pages.ts';
import * as shop from './shop.ts';

const [release, ...samples] = process.argv.slice(2);
const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-released-'));
process.chdir(folder);
console.log = () => {};

for (const sample of samples) {
  const result = await resultOf(sample).catch((error: unknown) => ({ threw: String(error) }));
  fs.writeSync(1, `${JSON.stringify([sample, result], stable)}\n`);
}
fs.rmSync(folder, { recursive: true });
process.exit(0);

async function resultOf(sample: string): Promise<object> {
  const [page, number] = sample.split('#');
  const { code } = samplesOf(`test/released/${release}/samples/${page}`)[Number(number) - 1]!;
  const file = path.join(folder, `${page}-${number}.mts`);
  fs.writeFileSync(file, withRecordedAwaits(code));

  const opened = await shop.open();
  const before = await rowsIn(opened);
  const returned: unknown[] = [];
  Object.assign(globalThis, shop, opened, { recorded: (value: unknown) => (returned.push(value), value) });

  try {
    await import(pathToFileURL(file).href);
    await untilIdle(opened.jobs);
    const after = await rowsIn(opened);
    return {
      returned: { ...returned }, // as an object, so that a call which returned nothing may return a value later
      added: after.filter(row => !before.includes(row)),
      removed: before.filter(row => !after.includes(row)),
    };
  } finally {
    await opened.orm.close();
  }
}

/** Passes the value of each `await` outside a function to `recorded()`. */
function withRecordedAwaits(code: string): string {
  const insertions: Array<[number, string]> = [];
  const visit = (node: ts.Node): void => {
    if (ts.isAwaitExpression(node)) insertions.push([node.getStart(), 'recorded('], [node.end, ')']);
    if (!ts.isFunctionLike(node)) ts.forEachChild(node, visit);
  };
  visit(ts.createSourceFile('sample.ts', code, ts.ScriptTarget.Latest, true));

  return insertions
    .sort(([a], [b]) => b - a)
    .reduce((text, [at, inserted]) => text.slice(0, at) + inserted + text.slice(at), code);
}

/** If the sample left an executor running, waits until it has no job that it could run. */
async function untilIdle(jobs: shop.Opened['jobs']): Promise<void> {
  const deadline = performance.now() + 20_000;

  while ((await jobs.admin.executors()).length > 0) {
    const unserved = (await jobs.admin.unknown()).length;
    const isIdle = (await jobs.admin.lag()).length === 0 || unserved > 0;
    if (isIdle && (await jobs.admin.counts()).byState.running === 0) return;
    if (performance.now() > deadline) throw new Error('jobs are still due or running');
    await nextTurn();
  }
}

async function rowsIn({ orm }: shop.Opened): Promise<string[]> {
  const tables = {
    durable_job: 'scope, id, name, queue, priority, state, attempt_count, attempt_limit, payload',
    durable_recurring_job: 'id, cron, time_zone',
    durable_job_queue: 'name, paused, max_running',
    durable_outbox_message: 'id, name, destination',
    payment: '*',
  };
  const rows: string[] = [];

  for (const [table, columns] of Object.entries(tables)) {
    const found = await orm.em.fork().execute<object[]>(`select ${columns} from ${table}`);
    rows.push(...found.map(row => withoutIds([table, ...Object.values(row)].join('|'))));
  }
  return rows.sort();
}

/** A JSON replacer that leaves out what differs between runs, and prose, which a later version may reword. */
function stable(key: string, value: unknown): unknown {
  if (/(Ms|At|Until|^host|^revision|^next|^notBefore|^periods)$/.test(key)) return undefined;
  if (typeof value === 'object' && value !== null) {
    return Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype ? value : undefined;
  }
  if (typeof value !== 'string') return value;

  return /^\d+$/.test(key) || key === 'threw' || !value.includes(' ') ? withoutIds(value) : undefined;
}

function withoutIds(text: string): string {
  return text
    .replace(/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, '<uuid>')
    .replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, '<time>');
}
