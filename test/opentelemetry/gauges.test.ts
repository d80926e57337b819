import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { metrics } from '@opentelemetry/api';
import { MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics';
import type { Backlog, MeasuredJobs } from '../../src/index.ts';
import { LoadReader } from '../../src/opentelemetry/gauges.ts';
import { openTelemetry } from '../../src/opentelemetry/index.ts';

class Reader extends MetricReader {
  protected async onShutdown(): Promise<void> {}
  protected async onForceFlush(): Promise<void> {}
}

let reader: Reader;
let state: { queues: string[]; queryMs: number; isRunning: boolean };

const measured: MeasuredJobs = {
  isRelaying: () => state.isRunning,
  isClosed: () => false,
  messageLagMs: async () => state.queues.length * 600_000,
  async heldKeys() {
    const holder = (n: number) => ({ key: `ann-${n}@example.org`, scope: 'ann-scope', id: `ann-job-${n}` });
    const keys = [4, 3].map(n => ({
      ...holder(n),
      waiting: { count: n, isMore: false },
      since: new Date((n + 2) * 1000),
    }));
    return state.queues.length > 0 ? keys : [];
  },
  running: async () => [],
  queueSettings: async () => [],
  problems: async () => [],
  declaredSchedules: async () => [],
  onMessaging() {},
  async heldMessageKeys() {
    const held = { consumer: 'billing', source: 'orders', key: 'ann@example.org', holderId: 'paid', nextId: 'shipped' };
    const keys = [2, 3].map(n => ({ ...held, waiting: { count: n, isMore: false }, since: new Date(n * 1000) }));
    return state.queues.length > 0 ? keys : [];
  },
  async backlog() {
    const backlog = state.queues.map((queue): Backlog => ({ queue, due: 1, lag: 600e6 }));
    if (state.queryMs > 0) await new Promise(resolve => setTimeout(resolve, state.queryMs));
    return backlog;
  },
};
const waiting = { backlog: 1, lag: 600, 'relay.lag': 600, 'held_key.waiting': 7, 'held_key.since': 5 };
const empty = { backlog: 0, lag: 0, 'relay.lag': 0, 'held_key.waiting': 0, 'held_key.since': 0 };

beforeEach(() => {
  jest.useFakeTimers();
  state = { queues: ['mail'], queryMs: 0, isRunning: true };
  reader = new Reader();
  metrics.setGlobalMeterProvider(new MeterProvider({ readers: [reader] }));
  openTelemetry()(measured).detached(() => {});
});
afterEach(async () => {
  state.isRunning = false;
  await collect();
  metrics.disable();
  jest.useRealTimers();
});

/** Returns each gauge's value, and lets a minute pass. */
async function collect(timeoutMillis?: number): Promise<object> {
  const [{ resourceMetrics }] = await Promise.all([
    reader.collect({ timeoutMillis }),
    jest.advanceTimersByTimeAsync(60_000),
  ]);
  const gauges = resourceMetrics.scopeMetrics.flatMap(scope => scope.metrics);

  return Object.fromEntries(
    gauges.map(({ descriptor, dataPoints }) => [descriptor.name.replace('mikro_orm_jobs.', ''), dataPoints[0]?.value]),
  );
}

test.each([
  { when: 'one query is slow', firstMs: 8000, laterMs: 0 },
  { when: 'every query is slow', firstMs: 8000, laterMs: 8000 },
  { when: 'the SDK discards a collection', firstMs: 2000, laterMs: 0, sdkTimeoutMs: 1000 },
])("an emptied queue's gauges return to zero if $when", async ({ firstMs, laterMs, sdkTimeoutMs }) => {
  expect(await collect()).toMatchObject(waiting);

  state = { ...state, queues: [], queryMs: firstMs };
  expect(await collect(sdkTimeoutMs)).toMatchObject(waiting);
  state.queryMs = laterMs;

  expect(await collect()).toMatchObject(empty);
});

test('while the database is silent, the queues are unknown, and a held key stays held', async () => {
  expect(await collect()).toMatchObject({ ...waiting, demand: 1, up: 1 });

  state.queryMs = 3_600_000;
  await collect();

  expect(await collect()).toMatchObject({ ...waiting, backlog: -1, lag: -1, demand: -1, 'relay.lag': -1, up: 0 });
});

test('held keys are reported without their names, and once for two `Jobs` on one database', async () => {
  openTelemetry()(measured).detached(() => {});

  expect(await collect()).toMatchObject({ 'held_key.waiting': 7, 'held_key.since': 5 });
  expect(JSON.stringify((await reader.collect()).resourceMetrics.scopeMetrics)).not.toContain('ann-');
});

test("a consumer's held keys are counted without their names, and return to zero", async () => {
  const held = (keys: number, waiting: number, since: number) => {
    return { 'held_messages.keys': keys, 'held_messages.waiting': waiting, 'held_messages.since': since };
  };
  expect(await collect()).toMatchObject(held(2, 5, 2));
  const { resourceMetrics } = await reader.collect();
  expect(JSON.stringify(resourceMetrics)).toContain('billing');
  expect(JSON.stringify(resourceMetrics)).not.toContain('ann@example.org');

  state.queues = [];
  await collect();

  expect(await collect()).toMatchObject(held(0, 0, 0));
});

test('the gauges return to zero after a stop, although an earlier collection ends last', async () => {
  state.queryMs = 2000;
  const earlier = reader.collect();
  await jest.advanceTimersByTimeAsync(1000);
  state.isRunning = false;
  await Promise.all([collect(), earlier]);

  expect(await collect()).toMatchObject(empty);
});

test('every emptied queue reports zero, and only 1,000 of them are remembered', async () => {
  const loads = new LoadReader(measured);
  state.queues = Array.from({ length: 1500 }, (_, n) => `tenant-${n}`);
  await loads.read();
  state.queues = [];
  jest.advanceTimersByTime(60_000);

  expect([...(await loads.read()).queues.values()]).toEqual(
    Array(1500).fill({ due: 0, lagS: 0, paused: 0, demand: 0 }),
  );
  expect((await loads.read()).queues.size).toBe(1000);
});
