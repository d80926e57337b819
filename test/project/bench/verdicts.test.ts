import { describe, expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';

const bench = path.join(import.meta.dirname, '../../../bench');
const load = (file: string) => import(pathToFileURL(path.join(bench, file)).href);

/** Twenty rounds on a machine whose speed drifts, with the factors in rotation. */
const drifting = (...factors: number[]) =>
  Array.from({ length: 20 }, (_, round) => 100 * (round + 1) * factors[round % factors.length]!);
const drain = (ours: object) => [
  { run: 'a', cell: 'drain', variant: 'ours', repeat: 1, ...ours },
  { run: 'a', cell: 'drain', variant: 'graphile-worker', repeat: 1, figures: { 'jobs/s': drifting(1) } },
];

test('all sides take a turn before the next one, in reverse order in every other round', async () => {
  const { playRounds } = await load('measure/rounds.mjs');
  let time = 0;
  const turns = [() => ({ first: ++time }), () => ({ second: ++time })];

  expect(await playRounds(['a', 'b'], turns, (played: number) => played < 2)).toEqual([
    { first: [1, 6], second: [3, 8] },
    { first: [2, 5], second: [4, 7] },
  ]);
});

describe('the report', () => {
  test('prints a missed ratio with its quartiles, and exits with 0', () => {
    const { status, stdout } = report(drain({ figures: { 'jobs/s': drifting(0.4, 0.5, 0.6) } }));

    expect(stdout).toMatch(/graphile-worker \| 0\.50 \[0\.40–0\.60\] .*\*\*missed\*\*/);
    expect(status).toBe(0);
  });

  test('drops the figures of an earlier version, and prints the delay that the proxy added', () => {
    const run = { id: 'b', version: '2.0.0', scale: 1, versions: {}, delays: [[1, 1.08]] };
    const row = { run: 'b', cell: 'pipeline-1ms', variant: 'ours', figures: { 'run: jobs/s': drifting(1) } };

    const { stdout } = report([...drain({ figures: { 'jobs/s': drifting(1) } }), run, row]);

    expect(stdout).toContain('The delay proxy added 1.08 ms for 1 ms.');
    expect(stdout).not.toContain('Default drain');
  });

  test.each([
    ['a count over its limit', { figures: { statements: [5] } }, 'Failed: Default drain: statements'],
    ['a wrong result', { error: '2000 jobs ran 2001 times.' }, 'Failed cells: drain'],
  ])('exits with 1 after %s', (_, ours, message) => {
    expect(report(drain(ours))).toMatchObject({ status: 1, stderr: expect.stringContaining(message) });
  });
});

test.each([
  ['faster', [1.1, 1.2]],
  ['level', [0.9, 1.2, 1.3]],
  ['slower', [0.8, 0.9]],
])('the README says "%s" for the ratios %j', async (standing, ratios) => {
  const { headline } = await load('report/comparisons.mjs');

  expect(headline(drain({ figures: { 'jobs/s': drifting(...ratios) } }))).toContain(`| ${standing} |`);
});

test('the README leads with the main use at 1 ms, singly and in batches', async () => {
  const { headline } = await load('report/comparisons.mjs');
  const rates = {
    ours: 1,
    'pg-boss': 2,
    'graphile-worker': 4,
    'ours, batches of 50': 10,
    'pg-boss, batches of 50': 20,
  };
  const rows = [...drain({ figures: { 'jobs/s': drifting(1) } }), ...brokerRows('pipeline-1ms', rates)];

  expect(headline(rows).split('\n').slice(2, 6)).toEqual([
    expect.stringContaining('at 1 ms | pg-boss | 0.50 '),
    expect.stringContaining('at 1 ms | graphile-worker | 0.25 '),
    expect.stringContaining('at 1 ms, batches of 50 | pg-boss, singly | 5.00 '),
    expect.stringContaining('at 1 ms, batches of 50 | pg-boss, batches of 50 | 0.50 '),
  ]);
});

test('the table of pool sizes has a row for each size, and a column for each distance', async () => {
  const { ratesByPoolSize } = await load('report/comparisons.mjs');

  const table = ratesByPoolSize(brokerRows('pool-sizes', { 'ours, pool of 16, 1 ms': 1 }));

  expect(table).toContain('| pool size | 0.5 ms | 1 ms | 2 ms |');
  expect(table).toContain('| 16 | – | 1,050 messages/s | – |');
});

test('the delay proxy delays a round trip by at least about its time', async () => {
  const { measureDelays } = await load('database/delay-proxy.mjs');

  const [[rttMs, addedMs]] = await measureDelays([{}, { rttMs: 20 }]);

  expect(addedMs).toBeGreaterThan(0.75 * rttMs);
});

test('the manual divides our Kafka batches by hand-written single messages and batches, and names both', async () => {
  const { kafkaTables } = await load('report/comparisons.mjs');
  const rates = { ours: 1, 'pg-boss': 2, 'ours, batches of 50': 10, 'pg-boss, batches of 50': 20 };

  const [comparison] = kafkaTables(brokerRows('kafka', rates));

  expect(comparison).toContain('| Batches of 50 | KafkaJS and pg-boss, singly | 5.00 ');
  expect(comparison).toContain('| Batches of 50 | KafkaJS and pg-boss, batches of 50 | 0.50 ');
});

test.each([
  ['a lower rate', true, 'jobs/s', drifting(0.8)],
  ['a higher latency', true, 'p50, ms', drifting(1.25)],
  ['a lower latency', false, 'p50, ms', drifting(0.8)],
  ['a slightly lower rate', false, 'jobs/s', drifting(0.95)],
  ['a scattered rate', false, 'jobs/s', drifting(0.7, 0.8, 1.2)],
  ['a lower rate in five rounds', false, 'jobs/s', drifting(0.8).slice(0, 5)],
  ['less CPU time', false, 'Node CPU, µs', drifting(0.8)],
])('%s is a clear regression: %s', async (_, isRegression, figure, values) => {
  const { changesOf } = await load('report/changes.mjs');

  expect(changesOf({ [figure]: drifting(1) }, { [figure]: values })).toMatchObject([{ isRegression }]);
});

function brokerRows(cell: string, rates: Record<string, number>) {
  return Object.entries(rates).map(([variant, rate]) => ({
    cell,
    variant,
    figures: { 'broker: messages/s': drifting(rate) },
  }));
}

function report(rows: object[]) {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-bench-'));
  const file = path.join(folder, 'results.jsonl');
  fs.writeFileSync(file, [{ id: 'a', scale: 1, versions: {} }, ...rows].map(line => JSON.stringify(line)).join('\n'));

  try {
    return spawnSync(process.execPath, ['main.mjs', '--report', '--results', file], { cwd: bench, encoding: 'utf8' });
  } finally {
    fs.rmSync(folder, { recursive: true });
  }
}
