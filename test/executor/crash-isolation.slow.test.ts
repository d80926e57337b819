import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import type { ExecutorOptions } from '../../src/core/attempts/executor-options.ts';
import type { ClaimRequest, JobStore } from '../../src/core/contracts/job-store.ts';
import { suspicions } from '../../src/core/contracts/claims.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import type { FailureReason } from '../../src/core/job/states.ts';
import type { Submission } from '../../src/core/job/submission.ts';
import { MemoryJobs } from '../../src/memory/memory-jobs.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { latch, type Latch } from './support/latch.ts';
import { ManualClock } from './support/manual-clock.ts';
import type { Taps } from './support/tap.ts';
import { World } from './support/world.ts';

const work = defineJob<object>()({ name: 'work', onInterrupt: 'requeue' });
let executors = 0;

/** Stores jobs as they are after these interruptions. Each call has a queue of its own. */
async function interrupted(store: JobStore, ids: string[], maxAttempts: number, ...reasons: FailureReason[]) {
  const executorId = `gone-${executors++}`;
  const submissions: Submission[] = ids.map(id => work.create({}, { id, maxAttempts, queue: executorId }));
  await store.submit(submissions);
  await store.register({ id: executorId, name: 'n', host: 'h', leaseUntil: null, metadata: {} });

  for (const reason of reasons) {
    const { attempts } = await store.claim({ executorId, definitions: [work], queues: [executorId], limit: 100 });
    await store.recover(attempts, { requeue: 'declared', reason });
  }
  await store.retire(executorId);
}

async function claimsBySuspicion(store: JobStore): Promise<string[][]> {
  await interrupted(store, ['deployed'], 3, 'lease_lapsed', 'shutdown');
  await interrupted(store, ['once'], 3, 'lease_lapsed');
  await interrupted(store, ['again'], 4, 'lease_lapsed', 'instance_restart');
  await interrupted(store, ['last'], 2, 'instance_restart');
  await store.register({ id: 'e', name: 'n', host: 'h', leaseUntil: null, metadata: {} });

  const claimed: string[][] = [];
  for (const maxSuspicion of suspicions) {
    const { attempts } = await store.claim({
      executorId: 'e',
      definitions: [work],
      queues: null,
      limit: 9,
      maxSuspicion,
    });
    claimed.push(attempts.map(({ id, isAfterCrash }) => `${id} ${isAfterCrash}`));
  }
  return claimed;
}

const bySuspicion = [['deployed undefined'], ['once true'], ['again true'], ['last true']];

test("the memory store skips jobs above a claim's suspicion limit", async () => {
  expect(await claimsBySuspicion(new MemoryJobs().store)).toEqual(bySuspicion);
});

forEachDriver(driver => {
  let world: World;
  let clock: ManualClock;
  let began: string[];
  let claims: ClaimRequest[];
  let gates: Map<string, Latch>;

  beforeEach(async () => {
    world = await World.open(driver, { clock: (clock = new ManualClock()) });
    [began, claims, gates] = [[], [], new Map()];
  });
  afterEach(() => world.close());

  const gateOf = (id: string) => gates.get(id) ?? gates.set(id, latch()).get(id)!;
  const crashed = (ids: string[], maxAttempts: number, crashes: number) =>
    interrupted(world.jobs.store, ids, maxAttempts, ...Array<FailureReason>(crashes).fill('lease_lapsed'));

  async function start(taps: Taps = {}, options: ExecutorOptions = {}) {
    const handler = world.jobs.handler(work, ({ id }) => (began.push(id), gateOf(id).opened));
    const claim: Taps['claim'] = (call, request) => call().finally(() => claims.push(request));
    const fast = { pollInterval: 10, drainTimeout: 0, abortGrace: 0, ...options };
    await world.executor([handler], fast, { claim, ...taps }).start();
  }

  /** Waits until these have begun, and further claims have begun no others. */
  async function expectBegun(ids: string[]) {
    await until(() => began.length >= ids.length);
    const before = claims.length;
    await until(() => claims.length >= before + 3);
    expect([...began].sort()).toEqual([...ids].sort());
  }

  test('a claim skips jobs above its suspicion limit', async () => {
    expect(await claimsBySuspicion(world.jobs.store)).toEqual(bySuspicion);
  });

  describe('jobs that were interrupted together', () => {
    test('restart concurrently after one crash, and after any number of deployments', async () => {
      await crashed(['a', 'b', 'c'], 3, 1);
      await interrupted(world.jobs.store, ['d', 'e'], 3, 'shutdown', 'shutdown');

      await start();

      await expectBegun(['a', 'b', 'c', 'd', 'e']);
      expect(world.log.troubles).toEqual([]);
    });

    test('run their last attempts one at a time, however long each takes, while new jobs still start', async () => {
      await crashed(['a', 'b', 'c'], 2, 1);
      await start();
      await expectBegun(['a']);

      clock.advance(3_600_000);
      await world.jobs.submit(work.create({}, { id: 'new' }));
      await expectBegun(['a', 'new']);

      expect(await world.job('b')).toMatchObject({ state: 'queued', attemptCount: 1 });
      expect(await world.jobs.scope('').whyWaiting('b')).toMatchObject({ isCrashSuspect: true });
      expect(world.log.of('crash_suspect_started')).toMatchObject([{ level: 'warn', id: 'a', interruptions: 1 }]);

      gateOf('a').open();
      await expectBegun(['a', 'new', 'b']);
    });

    test('are reported when they have waited for a minute', async () => {
      const problems = async () => (await world.jobs.admin.executors()).flatMap(each => each.problems ?? []);
      await crashed(['a', 'b'], 2, 1);
      await start();
      await expectBegun(['a']);

      clock.advance(60_000);
      await until(async () => (await problems()).some(({ code }) => code === 'crash_suspects_waiting'));

      gateOf('a').open();
      await until(async () => (await problems()).length === 0);
    });

    test('are not claimed while a suspect runs, and no handler starts before the others are released', async () => {
      const released: Array<[begun: number, ids: string[]]> = [];
      await crashed(['a', 'b', 'c'], 2, 1);

      await start({
        release: (call, attempts) => call().finally(() => released.push([began.length, attempts.map(({ id }) => id)])),
      });
      await expectBegun(['a']);
      gateOf('a').open();
      await expectBegun(['a', 'b']);

      expect(released).toEqual([[0, ['b', 'c']]]);
    });

    test("wait until the previous job's outcome is stored", async () => {
      const [sent, stored] = [latch(), latch()];
      await crashed(['a', 'b'], 2, 1);
      await start({ settle: call => (sent.open(), stored.opened.then(call)) });

      gateOf('a').open();
      await sent.opened;
      clock.advance(5000);
      await expectBegun(['a']);

      stored.open();
      await expectBegun(['a', 'b']);
    });

    test.each([
      [2, 5000],
      [3, 20_000],
      [8, 80_000],
    ])('start one by one after %i crashes, each when the previous one has survived %i ms', async (crashes, ms) => {
      await crashed(['a', 'b', 'c'], 10, crashes);
      await start();
      await expectBegun(['a']);

      clock.advance(ms - 1);
      await expectBegun(['a']);
      clock.advance(1);
      await expectBegun(['a', 'b']);
    });

    test('never run a last attempt concurrently with another job that has crashed', async () => {
      await crashed(['later'], 10, 1);
      const pausedQueue = (await world.job('later')).queue;
      await world.jobs.queues.pause(pausedQueue);
      await crashed(['last'], 2, 1);
      await crashed(['once'], 10, 1);
      await start();
      await expectBegun(['once']);
      clock.advance(3_600_000);
      await expectBegun(['once']);

      gateOf('once').open();
      await expectBegun(['once', 'last']);
      await world.jobs.queues.resume(pausedQueue);
      await expectBegun(['once', 'last']);
    });

    test('wait up to five seconds for running jobs that could still crash the process', async () => {
      await crashed(['a'], 2, 1);
      await world.jobs.submit(work.create({}, { id: 'new' }));
      await start();
      await expectBegun(['new']);

      clock.advance(5000);
      await expectBegun(['new', 'a']);
    });

    test('are not blocked by a job that a stopped executor claimed and released', async () => {
      const [claimed, answered, released] = [latch(), latch(), latch()];
      await crashed(['a'], 2, 1);
      const taps: Taps = {
        claim: call => call().finally(() => (claimed.open(), answered.opened)),
        release: call => call().finally(() => released.open()),
      };
      const stopped = world.executor([world.jobs.handler(work, () => {})], { drainTimeout: 0, abortGrace: 0 }, taps);
      await stopped.start();
      await claimed.opened;
      await stopped.stop();
      answered.open();
      await released.opened;

      await start();

      await expectBegun(['a']);
    });

    test('run one at a time across the executors of one process', async () => {
      await crashed(['a', 'b', 'c'], 2, 1);

      await Promise.all([start(), start()]);
      await until(() => began.length > 0);

      await expectBegun([began[0]!]);
    });
  });
});
