// Runs the first sample of each named page in a new shop, and prints the failures as a line of JSON.
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import './as-installed.mjs';
import { samplesOf } from './pages.ts';
import * as shop from './shop.ts';

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-samples-'));
const patienceMs = 20_000;

console.log = () => {}; // that of the samples
console.assert = (isTrue: unknown) => {
  if (isTrue !== true) throw new Error('an assertion of the sample is wrong');
};

for (const page of process.argv.slice(2)) {
  process.stdout.write(`${JSON.stringify({ page, problems: await problemsOf(page) })}\n`);
}
fs.rmSync(folder, { recursive: true });
process.exit(0);

async function problemsOf(page: string): Promise<string[]> {
  const problems: string[] = [];
  const opened = await shop.open((entry, message) => problems.push(`${message} ${JSON.stringify(entry)}`));
  Object.assign(globalThis, shop, opened);

  try {
    const file = path.join(folder, `${page.replaceAll('/', '-')}.mts`);
    fs.writeFileSync(file, samplesOf(page)[0]!.code);
    await import(pathToFileURL(file).href);
    await untilDone(opened.jobs);

    const { byState } = await opened.jobs.admin.counts();
    if (byState.failed + byState.interrupted > 0) {
      problems.push(`jobs have failed: ${JSON.stringify(byState)}`);
    }
  } catch (error) {
    problems.push((error as Error).stack!);
  }
  const found = [...problems];
  await opened.orm.close();

  return found;
}

/** If an executor is running, waits until no job is due. */
async function untilDone(jobs: shop.Opened['jobs']): Promise<void> {
  const until = performance.now() + patienceMs;

  while ((await jobs.admin.executors()).length > 0) {
    const { byState } = await jobs.admin.counts();
    if (byState.running === 0 && (await jobs.admin.lag()).length === 0) {
      return;
    }
    if (performance.now() > until) {
      throw new Error(`jobs are still ${JSON.stringify(byState)}`);
    }
    await delay(20);
  }
}
