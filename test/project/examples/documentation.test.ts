import { afterEach, beforeEach, expect, test } from '@jest/globals';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { spawnNode, type Child } from '../../support/child.ts';
import { samplePages, samplesOf, textOf } from '../docs/support/pages.ts';

let folder: string;

beforeEach(() => {
  folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-copied-'));
});
afterEach(() => {
  fs.rmSync(folder, { recursive: true, force: true });
});

/** Pages that have their own test, or whose first sample needs a server, a missing package or the reader's own class. */
const notRunHere = [
  'README.md',
  'docs/tutorial.md',
  'docs/backups.md',
  'docs/brokers.md',
  'docs/connection-pools.md',
  'docs/dead-messages.md',
  'docs/kafka.md',
  'docs/kafkajs.md',
  'docs/mysql.md',
  'docs/nestjs.md',
  'docs/prometheus.md',
  'docs/reference/kafka.md',
  'docs/reference/nestjs.md',
  'docs/reference/testing.md',
  'docs/scaling.md',
  'docs/tables.md',
  'docs/webhooks.md',
];

test('the first sample of each page runs', async () => {
  const run = samplePages.filter(page => !notRunHere.includes(page));
  const program = spawnNode('test/project/docs/support/run-first-samples.ts', run);
  await program.exited;

  expect(program.stdout().trim().split('\n')).toEqual(run.map(page => JSON.stringify({ page, problems: [] })));
});

test('the quick start of the README runs unchanged', async () => {
  copyFrom('README.md', 1);

  for (const order of [1, 2]) {
    const program = run('first-job.mts');
    await program.line(`invoice for order ${order}`);
    expect(await program.kill('SIGINT')).toEqual({ code: 130, signal: null });
    expect(program.stderr()).toBe('');
  }
});

test("the README's message handler processes its message once, and its job runs", async () => {
  copyFrom('README.md');

  const first = run('first-job.mts');
  await first.line('invoice for order 2');
  await first.kill('SIGINT');
  expect(first.stdout()).toMatch(/^processed ack$/m);

  const second = run('first-job.mts');
  await second.line('already_processed ack');
  await second.kill('SIGINT');
  expect(first.stderr() + second.stderr()).toBe('');
});

test("the tutorial prints what it says, in the quick start's folder", async () => {
  copyFrom('README.md', 1);
  const quickStart = run('first-job.mts');
  await quickStart.line('invoice for order 1');
  await quickStart.kill('SIGINT');

  copyFrom('docs/tutorial.md');
  const [placed, retried, recovered, consumed, published, imported] = samplesOf('docs/tutorial.md', 'text').map(
    ({ code }) => code.split('\n'),
  );

  await seen(run('order.mts'), placed!);
  expect((await run('order.mts', 'nothing').exited).code).toBe(1);

  const worker = run('worker.mts');
  await seen(worker, retried!);
  expect(await worker.kill('SIGINT')).toEqual({ code: 130, signal: null });

  const killed = run('worker.mts');
  await run('order.mts', 'coffee').exited;
  await killed.line('attempt 1: sending');
  await killed.kill();
  const next = run('worker.mts');
  await seen(next, recovered!);

  await seen(run('message.mts'), consumed!);

  const relay = run('relay.mts');
  await seen(relay, published!);
  expect((await run('import.mts').exited).code).toBe(0);
  await seen(relay, imported!);
  await seen(next, ['order 3: sent', 'order 4: sent']);
  expect(await relay.kill('SIGINT')).toEqual({ code: 130, signal: null });
  await next.kill();

  const tests = run('order.test.mts');
  expect(await tests.exited).toEqual({ code: 0, signal: null });
  expect(tests.stdout()).toMatch(/pass 1\b/);
});

/** Appends each of the first `count` samples to the file that the page names last before it. */
function copyFrom(page: string, count = Infinity): void {
  const lines = textOf(page).split('\n');

  for (const { line, code } of samplesOf(page).slice(0, count)) {
    const before = lines
      .slice(0, line)
      .join('\n')
      .match(/`[\w.-]+\.mts`/g);
    const after = lines
      .slice(line)
      .join('\n')
      .match(/`[\w.-]+\.mts`/g);
    fs.appendFileSync(path.join(folder, (before?.at(-1) ?? after![0]).slice(1, -1)), `${code}\n`);
  }
}

function run(program: string, ...args: string[]): Child {
  const isTest = program.includes('.test.');
  return spawnNode(
    'test/project/docs/support/run-as-copied.ts',
    [path.join(folder, program), ...args],
    isTest ? { DB: ':memory:' } : {},
  );
}

async function seen(program: Child, lines: readonly string[]): Promise<void> {
  for (const line of lines) await program.line(line);
}
