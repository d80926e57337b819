import { afterEach, describe, expect, jest, test } from '@jest/globals';
import type { ExecutorOptions } from '../../src/core/attempts/executor-options.ts';
import { registerHandler } from '../../src/core/attempts/handler.ts';
import { systemClock, type Clock } from '../../src/core/basics/clock.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import { Executor } from '../../src/executor/executor.ts';
import { MemoryJobs } from '../../src/memory/memory-jobs.ts';
import { until } from '../support/until.ts';
import { latch, turns } from './support/latch.ts';
import { memoryHost } from './support/memory-host.ts';
import { Log } from './support/log.ts';
import { Note } from './support/note.entity.ts';
import { tapped, type Taps } from './support/tap.ts';
import { World } from './support/world.ts';

const work = defineJob<object>()({ name: 'work' });

describe('with default options, in simulated time', () => {
  afterEach(() => void jest.useRealTimers());

  const outages = (['fails', 'hangs', 'fails, then hangs'] as const).flatMap(how =>
    [100, 7000, 13_000, 14_900].flatMap(afterMs => [45_000, 59_900].map(ms => [ms, afterMs, how] as const)),
  );
  test.each(outages)(
    'a lease survives an outage of %i ms that begins %i ms after a renewal, in which a renewal %s',
    async (ms, afterMs, how) => {
      const { start, log, states } = aFleet();
      const [from, to] = [Date.now() + 15_000 + afterMs, Date.now() + 15_000 + afterMs + ms];
      const renew: Taps['renew'] = call => {
        const isFailing = how === 'fails' || (how === 'fails, then hangs' && Date.now() < from + 22_000);
        if (Date.now() < from || Date.now() >= to) return call();
        return isFailing ? Promise.reject(new Error('no database')) : new Promise(() => {});
      };
      await start({ renew });
      await start();

      await pass(150);

      expect(log.of('lease_lost')).toEqual([]);
      expect(await states()).toEqual(['active', 'active']);
    },
  );

  test.each([0, 11, 23])(
    'a disconnected executor gives up after 78 s, and is taken over after 83 s by one that started %i s later',
    async later => {
      const { start, log, states } = aFleet();
      const down = () => Promise.reject(new Error('no database'));
      let calls = 0;
      await start({ renew: down, retire: down, recoverLapsed: call => (calls++ === 0 ? call() : down()) });
      await pass(later);
      await start();

      await pass(77 - later);
      expect(log.of('lease_lost')).toEqual([]);
      await pass(2);
      expect(log.of('lease_lost')).toHaveLength(1);
      await pass(3);
      expect(await states()).toEqual(['active', 'active']);
      await pass(2);
      expect(await states()).toEqual(['active', 'lapsed']);
    },
  );

  /** Its timers end with the simulated time. */
  function aFleet() {
    jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask'] });
    const clock: Clock = systemClock;
    const host = memoryHost(clock);
    const { store: jobs, logger: log } = host;

    return {
      log,
      start: (taps: Taps = {}) =>
        new Executor({ ...host, store: tapped(jobs, taps) }, [registerHandler(work, () => {})]).start(),
      states: async () => (await jobs.executors({ onlyActive: false })).map(({ state }) => state).sort(),
    };
  }

  async function pass(seconds: number): Promise<void> {
    await jest.advanceTimersByTimeAsync(seconds * 1000);
  }
});

describe('an event loop that was blocked for longer than the lease', () => {
  const options: ExecutorOptions = {
    lease: 300,
    renewEvery: 100,
    progressInterval: 100,
    clockSkew: 10,
    maintenanceInterval: 10,
  };

  test('is logged with its duration, and loses no job if no other executor has taken over', async () => {
    const { jobs, log, executor, gate } = await blockedExecutor(() => {});

    await until(async () => (await jobs.admin.executors())[0]!.leaseUntil!.getTime() > Date.now());
    gate.open();

    expect(await jobs.wait('waits', { timeout: '50s' })).toMatchObject({ state: 'succeeded' });
    await executor.stop();
    expect(log.of('event_loop_blocked').some(({ blockedMs }) => (blockedMs as number) >= 600)).toBe(true);
    expect(log.of('lease_lost')).toEqual([]);
  });

  test('loses its jobs if another executor has taken over', async () => {
    const { jobs, log, executor, gate } = await blockedExecutor(jobs => void jobs.store.recoverLapsed(10));

    await log.until('lease_lost');
    gate.open();

    await executor.stop();
    expect(await jobs.get('waits')).toMatchObject({ state: 'interrupted', failureReason: 'lease_lapsed' });
  });

  async function blockedExecutor(atTheEnd: (jobs: MemoryJobs) => void) {
    const [log, began, gate] = [new Log(), latch(), latch()];
    const jobs = new MemoryJobs({ logger: log });
    const executor = jobs.executor({ ...options, handlers: [jobs.handler(work, () => (began.open(), gate.opened))] });
    await jobs.submit(work.create({}, { id: 'waits' }));
    await executor.start();
    await began.opened;
    // The first maintenance turn has ended, so the next one is due during the block.
    await turns(10);

    // As on a real database, the other overdue timers fire before a renewal arrives.
    const renew = jobs.store.renew.bind(jobs.store);
    jobs.store.renew = (...args) => turns(2).then(() => renew(...args));
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600);
    atTheEnd(jobs);

    return { jobs, log, executor, gate };
  }
});

test.each(['flush', 'find'] as const)(
  'on SQLite, the lease is renewed while a handler awaits one %s after another',
  async call => {
    const world = await World.open('sqlite');
    let renewals = 0;
    const handler = world.jobs.handler(work, async ({ em }) => {
      const [enough, giveUpAt] = [renewals + 3, Date.now() + 30_000];
      for (let row = 0; renewals < enough; row++) {
        if (Date.now() > giveUpAt) throw new Error('no renewal got a turn');
        await (call === 'find' ? em.find(Note, {}) : em.persist(em.create(Note, { id: `${row}`, text: '' })).flush());
        em.clear();
      }
    });
    const renew: Taps['renew'] = call => call().finally(() => renewals++);
    await world.jobs.submit(work.create({}, { id: 'a' }));

    await world.executor([handler], { lease: '1h', renewEvery: 20, progressInterval: 20 }, { renew }).start();

    await until(async () => (await world.job('a')).finishedAt !== null);
    const job = await world.job('a');
    await world.close();
    expect(job).toMatchObject({ state: 'succeeded', attemptCount: 1 });
  },
);
