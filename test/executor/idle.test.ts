import { afterEach, expect, jest, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import type { ExecutorOptions } from '../../src/core/attempts/executor-options.ts';
import { registerHandler } from '../../src/core/attempts/handler.ts';
import { Executor } from '../../src/executor/executor.ts';
import { memoryHost } from './support/memory-host.ts';
import { ManualClock } from './support/manual-clock.ts';

const seconds = 3600;

afterEach(() => void jest.useRealTimers());

// On SQL most of these calls are one statement while there is nothing to do; `test/faults/processes/idle.test.ts` counts those.
test('all loops of an idle executor together send less than one query per three seconds', async () => {
  const asked = await askedInAnHour({});

  const counts = Object.fromEntries(
    [...new Set(asked)].map(call => [call, asked.filter(each => each === call).length]),
  );
  expect(Object.keys(counts).sort()).toEqual([
    'claim',
    'distinctExecutors',
    'dueRecurring',
    'lanes',
    'prune',
    'pruneKeys',
    'recoverLapsed',
    'renew',
    'resolve',
  ]);
  // A prune by the defaults is three statements, for batches and two states, unless an executor is old. `resolve` also sweeps batches.
  expect(asked.length + 2 * counts.prune! + counts.resolve!).toBeLessThan(seconds / 3);
  expect(asked.length).toBeGreaterThan(seconds / 6);
});

// A change by another process sends no notification, and must be found before its occurrence counts as missed.
test.each(['30s', '1h'] as const)(
  'recurring jobs are polled at least once a minute, with maintenance every %s',
  async every => {
    const asked = await askedInAnHour({ maintenanceInterval: every });

    expect(asked.filter(call => call === 'dueRecurring').length).toBeGreaterThan(60);
  },
);

async function askedInAnHour(options: ExecutorOptions): Promise<string[]> {
  jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask'] });
  const clock = new ManualClock();
  const asked: string[] = [];
  const real = memoryHost(clock);
  const handler = registerHandler(defineJob<object>()({ name: 'step' }), () => {});
  const host = {
    ...real,
    store: counting(real.store, asked),
    recurring: counting(real.recurring, asked),
    idempotency: counting(real.idempotency, asked),
  };
  const executor = new Executor(host, [handler], options);
  await executor.start();
  await seconded(clock, 60);
  asked.length = 0;

  await seconded(clock, seconds);
  const answer = [...asked];

  const stopped = executor.stop();
  await seconded(clock, 1);
  await stopped;
  return answer;
}

async function seconded(clock: ManualClock, count: number): Promise<void> {
  for (let second = 0; second < count; second++) {
    clock.advance(1000);
    await jest.advanceTimersByTimeAsync(1000);
  }
}

function counting<T extends object>(store: T, asked: string[]): T {
  return new Proxy(store, {
    get(target, property) {
      const member: unknown = Reflect.get(target, property, target);
      if (typeof member !== 'function') return member;

      return (...args: unknown[]) => {
        if (property !== 'subscribe') asked.push(String(property));
        return member.apply(target, args) as unknown;
      };
    },
  });
}
