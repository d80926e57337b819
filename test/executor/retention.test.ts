import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { z } from 'zod';
import { defineJob } from '../../src/core/job/define-job.ts';
import { resolveRetention, type ExecutorOptions } from '../../src/core/attempts/executor-options.ts';
import { PermanentError } from '../../src/core/basics/handler-errors.ts';
import type { PrunePolicy } from '../../src/core/contracts/operator-actions.ts';
import { systemClock } from '../../src/core/basics/clock.ts';
import { ClockJumpGuard } from '../../src/core/loops/clock-jump-guard.ts';
import { PruneBatches } from '../../src/core/loops/prune-batches.ts';
import { Pruner } from '../../src/executor/maintenance/pruner.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { latch } from './support/latch.ts';
import { Log } from './support/log.ts';
import { ManualClock } from './support/manual-clock.ts';
import type { Taps } from './support/tap.ts';
import { World } from './support/world.ts';

const day = 86_400_000;
const minute = 60_000;
const statementTimeout = Object.assign(new Error('canceling statement'), { code: '57014' });
const order = z.object({ orderId: z.string() });
const work = defineJob({
  name: 'work',
  schema: order,
  retry: { base: '40m', factor: 1, cap: '40m', jitter: 0, lifetime: '1h' },
});

forEachDriver(driver => {
  let clock: ManualClock;
  let world: World;
  beforeEach(async () => void (world = await World.open(driver, { clock: (clock = new ManualClock()) })));
  afterEach(() => world.close());

  test('an executor deletes jobs by the retention of their state, and nothing else', async () => {
    await endedJobs();

    await pruneWith({ retention: { succeeded: '7d', failed: '90d' } }, 6 * day);
    expect(await idsLeft()).toEqual(['cancelled', 'failed', 'interrupted', 'queued', 'succeeded']);

    await pruneWith({ retention: { succeeded: '7d', failed: '90d' } }, 2 * day);
    expect(await idsLeft()).toEqual(['cancelled', 'failed', 'interrupted', 'queued']);

    await pruneWith({ retention: { succeeded: '7d', failed: '90d' } }, 100 * day);
    expect(await idsLeft()).toEqual(['interrupted', 'queued']);
  });

  test('a dead letter is deleted only by a retention that names its state', async () => {
    await endedJobs();

    await pruneWith({ retention: false }, 1000 * day);
    expect(await idsLeft()).toEqual(['cancelled', 'failed', 'interrupted', 'queued', 'succeeded']);

    await pruneWith({}, 8 * day);
    expect(await idsLeft()).toEqual(['failed', 'interrupted', 'queued']);

    await pruneWith({ retention: { interrupted: '90d' } }, 8 * day);
    expect(await idsLeft()).toEqual(['failed', 'queued']);
  });

  test('an executor that has been stopped for a week is pruned', async () => {
    const first = world.executor([other()], { name: 'first', lease: '60s' });
    await first.start();
    await first.stop();

    await pruneWith({}, 6 * day);
    expect((await world.jobs.admin.executors({ all: true })).map(({ name }) => name)).toContain('first');
    await pruneWith({}, 2 * day);
    expect((await world.jobs.admin.executors({ all: true })).map(({ name }) => name)).not.toContain('first');
  });

  test("a starting executor does not load the definitions of the last week's executors", async () => {
    const first = world.executor([other()], { name: 'first', lease: '60s' });
    await first.start();
    await first.stop();
    const reads = jest.spyOn(world.jobs.store, 'executors');

    await pruneWith({ lease: '60s' }, day);

    const loaded = await Promise.all(reads.mock.results.flatMap(read => (read.type === 'return' ? [read.value] : [])));
    expect(loaded.flat().filter(({ name }) => name === 'first')).toMatchObject([{ definitions: null }]);
  });

  test('executors that live shorter than a lease keep pruning after one of them was killed', async () => {
    await endedJobs();
    await aKilledExecutor('killed');
    await pruneWith({ lease: '60s' }, 5 * minute);

    await pruneWith({ lease: '60s' }, 32 * day);

    expect(await idsLeft()).toEqual(['failed', 'interrupted', 'queued']);
  });

  test("while another executor may only appear dead, retention is measured up to that executor's start", async () => {
    await endedJobs();
    clock.advance(8 * day);
    await aKilledExecutor('seems dead');
    const options = { lease: '60s', retention: { succeeded: '7d', cancelled: '30d' } } as const;

    // The first declares it dead; the second finds that it has had no time to register again.
    await pruneWith(options, 31 * day);
    await pruneWith(options, 1000);

    expect(await idsLeft()).toEqual(['cancelled', 'failed', 'interrupted', 'queued']);
  });

  test.each(['90d', false] as const)(
    'a clock that jumps ahead suspends all pruning until it is back (lease: %s)',
    async lease => {
      let [aheadMs, prunes] = [0, 0];
      const own = await World.open(driver, { clock: { now: () => systemClock.now() + aheadMs * 1000 } });
      const problems = async () => (await own.jobs.admin.executors())[0]!.problems?.map(({ code }) => code) ?? [];
      const counted = <T>(call: () => T) => ((prunes += aheadMs > 0 ? 1 : 0), call());
      const begun = latch();
      const taps: Taps = { prune: counted, pruneKeys: call => counted(call).finally(() => begun.open()) };
      try {
        await own.jobs.submit(work.create({ orderId: '1' }, { id: 'a' }));
        await own.jobs.cancel('a');
        await own.executor([own.jobs.handler(work, () => {})], { lease, maintenanceInterval: 10 }, taps).start();
        await begun.opened;

        aheadMs = 31 * day;
        await until(async () => (await problems()).includes('pruning_suspended'));
        aheadMs = 0;
        await until(async () => (await problems()).length === 0);

        expect(prunes).toBe(0);
        expect(await own.job('a')).toMatchObject({ state: 'cancelled' });
        expect(own.log.of('clock_jumped')).toMatchObject([{ level: 'warn' }]);
      } finally {
        await own.close();
      }
    },
  );

  test('jobs and keys are pruned in smaller batches after a statement timeout', async () => {
    await endedJobs();
    clock.advance(31 * day);
    const keysPruned = latch();
    const taps: Taps = {
      prune: (call, { limit }) => (limit > 1 ? Promise.reject(statementTimeout) : call()),
      pruneKeys: (call, limit) => (limit > 100 ? Promise.reject(statementTimeout) : (keysPruned.open(), call())),
    };

    await world.executor([other()], {}, taps).start();

    await keysPruned.opened;
    expect(await idsLeft()).toEqual(['failed', 'interrupted', 'queued']);
    expect(world.log.troubles).toEqual([]);
  });

  test('statistics are pruned up to a limit, the oldest first', async () => {
    const { store } = world.jobs;
    for (const since of [3, 1, 2, 9]) await store.writeStatistics({ since, executorId: 'e', definitions: [] });

    expect(await store.pruneStatistics(9, 2)).toBe(2);

    expect((await store.statistics(0, 10)).map(({ since }) => since).sort()).toEqual([3, 9]);
    expect(await store.pruneStatistics(9)).toBe(1);
  });

  test('no retry is scheduled past the job\'s lifetime, and a resurrection sets no new lifetime', async () => {
    await world.jobs.submit(work.create({ orderId: '1' }, { id: 'a' }));
    const fail = () => Promise.reject(new Error('no luck'));

    await runOnce('a', fail);
    expect(await world.job('a')).toMatchObject({ state: 'queued', failureReason: 'handler_error' });
    clock.advance(40 * minute);
    await runOnce('a', fail);
    expect(await world.job('a')).toMatchObject({ state: 'failed', failureReason: 'retry_lifetime_expired', attemptCount: 2 });

    expect(await world.jobs.scope('').resurrect('a')).toBe('queued');
    await runOnce('a', fail);
    expect(await world.job('a')).toMatchObject({ state: 'queued', failureCount: 1, failureReason: 'handler_error' });
  }); // prettier-ignore

  test('a retry keeps the lifetime: its next failure is the last', async () => {
    await world.jobs.submit(work.create({ orderId: '1' }, { id: 'a' }));
    await runOnce('a', () => Promise.reject(new PermanentError('no such card')));
    clock.advance(2 * 60 * minute);
    await world.jobs.scope('').retry('a');

    await runOnce('a', () => Promise.reject(new Error('no luck')));

    expect(await world.job('a')).toMatchObject({ state: 'failed', failureReason: 'retry_lifetime_expired' });
  });

  test('a payload that failed validation is repaired, and the handler receives the repaired one', async () => {
    await world.jobs.submit(defineJob<object>()({ name: 'work' }).create({ order: 1 }, { id: 'a' }));
    await world.executor([world.jobs.handler(work, () => {})]).runUntilIdle();
    clock.advance(60 * minute);
    await runOnce('a', () => Promise.resolve());
    expect(await world.job('a')).toMatchObject({ state: 'failed', failureReason: 'payload_invalid' });

    const repaired = work.create({ orderId: '1' });
    expect(await world.jobs.scope('').resurrect('a', { repaired, actor: 'ann' })).toBe('queued');
    const seen: unknown[] = [];
    await runOnce('a', async (payload, text) => void seen.push(payload, text));

    expect(seen).toEqual([{ orderId: '1' }, '{"orderId":"1"}']);
    expect(await world.job('a')).toMatchObject({ state: 'succeeded', isRepaired: true, changedBy: 'ann' });
  });

  test('a resurrection wakes the executor', async () => {
    const succeeded = latch();
    let isBroken = true;
    await world.jobs.submit(work.create({ orderId: '1' }, { id: 'a' }));
    const handler = world.jobs.handler(work, () => {
      if (isBroken) throw new PermanentError('no such card');
      succeeded.open();
    });
    await world.executor([handler], { pollInterval: '1h' }).start();
    await until(async () => (await world.job('a')).state === 'failed');
    isBroken = false;

    await world.jobs.scope('').resurrect('a');

    await succeeded.opened;
  });

  /** One job in each lasting state; the finished ones end now. */
  async function endedJobs(): Promise<void> {
    const { store } = world.jobs;
    await store.register({ id: 'e', name: 'e', host: 'h', leaseUntil: null, metadata: {} });
    await world.jobs.submit(
      ['succeeded', 'failed', 'interrupted', 'cancelled', 'queued'].map(id => work.create({ orderId: id }, { id })),
    );
    const attempt = async (id: string) => (await store.tryStart({ scope: '', id }, 'e'))!;
    const ended = { progress: null, failureReason: 'shutdown', error: null } as const;
    await store.settle([
      { ...(await attempt('succeeded')), progress: null, outcome: 'succeeded', resultRef: null },
      { ...(await attempt('failed')), ...ended, outcome: 'failed' },
      { ...(await attempt('interrupted')), ...ended, outcome: 'interrupted' },
    ]);
    await world.jobs.scope('').cancel('cancelled');
  }

  function aKilledExecutor(id: string): Promise<void> {
    return world.jobs.store.register({ id, name: id, host: 'h', leaseUntil: clock.now() + 60e6, metadata: {} });
  }

  async function idsLeft(): Promise<string[]> {
    return (await world.jobs.scope('').list()).jobs.map(({ id }) => id).sort();
  }

  /** For executors that have nothing to run. */
  function other() {
    return world.jobs.handler(defineJob<object>()({ name: 'other' }), () => {});
  }

  /** Runs an executor's first maintenance turn. */
  async function pruneWith(options: ExecutorOptions, afterMs: number): Promise<void> {
    clock.advance(afterMs);
    const pruned = latch();
    const executor = world.executor([other()], options, {
      prune: async call => {
        const answer = await call();
        pruned.open();
        return answer;
      },
    });
    await executor.start();
    await pruned.opened;
    await executor.stop();
  }

  async function runOnce(id: string, run: (payload: unknown, text: string) => Promise<void>): Promise<void> {
    const before = (await world.job(id)).attemptCount;
    const executor = world.executor([world.jobs.handler(work, job => run(job.payload, job.payloadText))]);
    await executor.start();
    // A stop would release jobs that were only just claimed.
    await until(async () => {
      const { attemptCount, state } = await world.job(id);
      return attemptCount > before && state !== 'running';
    });
    await executor.stop();
  }
});

function trusting(clock: ManualClock) {
  return { trustedTime: async () => ({ at: clock.now(), isNow: true }) };
}

/** A store with the given number of old jobs, which records its calls. */
function aFullStore(jobs: number) {
  const asked: PrunePolicy[] = [];
  let left = jobs;

  return {
    asked,
    distinctExecutors: async () => [],
    prune: async (policy: PrunePolicy) => {
      asked.push(policy);
      const deleted = Math.min(left, policy.limit);
      left -= deleted;

      return { jobs: deleted, executors: 0 };
    },
  };
}

test('a pruning run deletes batches of a thousand until none is left, then sleeps for ten minutes', async () => {
  const [clock, store, log] = [new ManualClock(), aFullStore(2500), new Log()];
  const pruner = new Pruner({
    store,
    retention: resolveRetention({ failed: '90d' }),
    clock,
    clockCheck: trusting(clock),
    logger: log,
  });
  const now = clock.now();

  await pruner.run(() => true);
  clock.advance(10 * minute - 1);
  await pruner.run(() => true);
  expect(store.asked.map(({ limit }) => limit)).toEqual([1000, 1000, 1000]);
  expect(store.asked[0]).toMatchObject({
    finishedBefore: {
      succeeded: now - 30 * day * 1000,
      cancelled: now - 30 * day * 1000,
      failed: now - 90 * day * 1000,
      interrupted: null,
    },
    executorsBefore: now - 7 * day * 1000,
  });
  expect(log.of('pruned')).toMatchObject([{ jobs: 2500, executors: 0 }]);

  clock.advance(1);
  await pruner.run(() => true);
  expect(store.asked).toHaveLength(4);
});

test('a pruning run ends after twenty batches, and the next one starts immediately', async () => {
  const [clock, store] = [new ManualClock(), aFullStore(20_500)];
  const pruner = new Pruner({
    store,
    retention: resolveRetention(),
    clock,
    clockCheck: trusting(clock),
    logger: new Log(),
  });

  expect(await pruner.run(() => true)).toBe('backlog');
  expect(store.asked).toHaveLength(20);
  expect(await pruner.run(() => true)).toBe('done');
  expect(store.asked).toHaveLength(21);
  await pruner.run(() => true);
  expect(store.asked).toHaveLength(21);
});

test('pruning continues after the clock was set back by a year', async () => {
  const [clock, store] = [new ManualClock(), aFullStore(0)];
  const pruner = new Pruner({
    store,
    retention: resolveRetention(),
    clock,
    clockCheck: trusting(clock),
    logger: new Log(),
  });
  await pruner.run(() => true);

  clock.advance(-365 * day);
  await pruner.run(() => true);

  expect(store.asked).toHaveLength(2);
});

test('a stop ends a pruning run after the current batch', async () => {
  const [clock, stopping] = [new ManualClock(), new AbortController()];
  const { asked, prune, distinctExecutors } = aFullStore(20_000);
  const store = { distinctExecutors, prune: (policy: PrunePolicy) => (stopping.abort(), prune(policy)) };
  const pruner = new Pruner({
    store,
    retention: resolveRetention(),
    clock,
    clockCheck: trusting(clock),
    logger: new Log(),
  });

  await pruner.run(() => !stopping.signal.aborted);

  expect(asked).toHaveLength(1);
});

test('a batch shrinks with each timeout, fails at one row, and grows again after twenty full ones', async () => {
  const batches = new PruneBatches();
  const limits: number[] = [];
  const timesOut = (limit: number) => (limits.push(limit), Promise.reject(statementTimeout));

  await expect(batches.next(() => Promise.reject(new Error('no database')))).rejects.toThrow('no database');
  await expect(async () => {
    while (await batches.next(timesOut));
  }).rejects.toBe(statementTimeout);
  expect(limits.splice(0)).toEqual([1000, 250, 63, 16, 4, 1]);

  for (let count = 0; count < 21; count++) await batches.next(async limit => (limits.push(limit), limit));
  expect(limits.slice(-2)).toEqual([1, 2]);
});

test('a forward clock jump is accepted after an hour, and a backward jump does not suspend pruning', async () => {
  const [monotonic, log] = [new ManualClock(), new Log()];
  let aheadMs = 0;
  const clock = { now: () => systemClock.now() + monotonic.now() + aheadMs * 1000 };
  const guard = new ClockJumpGuard(clock, log, monotonic);

  aheadMs = -day;
  expect(await guard.now()).not.toBeNull();
  aheadMs = day;
  expect(await guard.now()).toBeNull();
  monotonic.advance(60 * minute - 1);
  expect(await guard.now()).toBeNull();
  monotonic.advance(1);
  expect(await guard.now()).not.toBeNull();

  expect(await guard.now()).not.toBeNull();
  expect(log.of('clock_jumped')).toHaveLength(1);
});
