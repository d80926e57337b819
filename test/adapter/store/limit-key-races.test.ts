import { expect, test } from '@jest/globals';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import {
  aJob,
  keyed,
  KeyedQueue,
  idsOf,
  type KeyedDefinition,
  type Worker,
} from '../../features/limits/keyed-queue.ts';
import { createJobs, type TestJobs } from '../../support/builders.ts';
import { dropOrm, forEachDriver, type OrmOptions } from '../../support/orm.ts';
import { openTransaction, untilBlocked, useSeveralJobs } from './contention.ts';
import { rescheduled, succeeded } from './given.ts';

const keys = ['a', 'b', 'c'];
const one = keyed({ concurrency: 1 });
const twoPerMinute = keyed({ rate: { max: 2, per: '1m' } });

forEachDriver(driver => {
  const processes = useSeveralJobs(driver, 4);
  const [first, second] = processes as [TestJobs, TestJobs];

  test('an ordered key runs in order and never twice at once, with retries, priorities and tryStart', async () => {
    const ordered = keyed({ ordered: true });
    const ids = idsFor(12);
    await first.jobs.submit(ids.map((id, index) => aJob(ordered, id, { priority: index % 5, queue: `q${index % 2}` })));
    const isRetried = (id: string) => Number(id.slice(1)) % 3 === 0;

    const { started, peak } = await drain(ordered, ids, ({ id, attempt }) => isRetried(id) && attempt === 1);

    expect(peak).toBe(1);
    for (const key of keys) {
      const expected = ids.filter(id => id.startsWith(key)).flatMap(id => (isRetried(id) ? [id, id] : [id]));
      expect(started.filter(id => id.startsWith(key))).toEqual(expected);
    }
  }, 60_000);

  test('claims and tryStart calls of four connections never exceed a concurrency', async () => {
    const two = keyed({ concurrency: 2 });
    const ids = idsFor(25);
    await first.jobs.submit(ids.map(id => aJob(two, id)));

    const { started, peak } = await drain(two, ids, () => false);

    expect(peak).toBe(2);
    expect(started.sort()).toEqual(ids.sort());
  }, 60_000);

  test('claims of four connections use a rate exactly', async () => {
    await first.jobs.submit(idsFor(20).map(id => aJob(twoPerMinute, id)));
    const workers = await Promise.all(processes.map(on => queueOf(on).worker(twoPerMinute)));

    for (let minute = 0; minute < 5; minute++) {
      const ids = await Promise.all(workers.map(worker => worker.claimAll({ limit: 2 })));
      const rest = await workers[0]!.claimAll();

      expect(
        [...ids.flat(), ...rest]
          .map(id => id[0])
          .sort()
          .join(''),
      ).toBe('aabbcc');
      new Set(processes.map(({ clock }) => clock)).forEach(clock => clock.advance(60_000));
    }
  });

  test('a key whose row is pruned after the scan still starts its job', async () => {
    await queueOf(first).submit(one, 'a1 b1');
    await first.jobs.limits.resume('b');
    const worker = await queueOf(first).worker(one);
    expect(idsOf(await worker.claim({ limit: 1 }))).toEqual(['a1']);

    await first.orm.em.fork().execute('delete from durable_job_key');

    expect(idsOf(await worker.claim({ limit: 1 }))).toEqual(['b1']);
  });

  test('a place that another process frees after the scan goes to the highest priority of its key', async () => {
    await queueOf(first).submit(one, 'b1');
    first.clock.advance(1);
    await queueOf(first).submit(one, 'a3');
    await queueOf(first).submit(one, 'a1 a2', { priority: 5 });
    const worker = await queueOf(first).worker(one);
    const { attempts } = await worker.claim({ limit: 1 });
    expect(idsOf(await worker.claim({ limit: 1 }))).toEqual(['b1']);

    await second.store.settle([succeeded(attempts[0]!)]);

    expect(await worker.claimAll({ limit: 1 })).toEqual(['a2']);
  });

  test('a rate that allows the next start during a poll is reported as a race, not as a locked job', async () => {
    await queueOf(first).submit(twoPerMinute, 'a1 a2 a3');
    const worker = await queueOf(first).worker(twoPerMinute);
    await worker.claimAll();

    const polling = worker.claim();
    first.clock.advance(60_000);

    expect(await polling).toMatchObject({ attempts: [], isContended: true });
  });

  test('a key that is paused after the scan starts no job', async () => {
    await queueOf(first).submit(one, 'a1 paused1');
    const worker = await queueOf(first).worker(one);
    expect(idsOf(await worker.claim({ limit: 1 }))).toEqual(['a1']);

    await second.jobs.limits.pause('paused');

    expect(idsOf(await worker.claim({ limit: 1 }))).toEqual([]);
  });

  if (driver === 'postgresql') {
    test('a claim that misses a job repeats before it gives the key to a lower priority, but not forever', async () => {
      await queueOf(first).submit(one, 'a1', { priority: 5 });
      await queueOf(first).submit(one, 'a2');
      const worker = await queueOf(second).worker(one);

      await first.orm.em.fork().transactional(async em => {
        await em.execute(`select 1 from durable_job where id = 'a1' for update`);

        for (let race = 0; race < 3; race++) {
          expect(await worker.claim()).toMatchObject({ attempts: [], isContended: true });
        }
        expect(idsOf(await worker.claim())).toEqual(['a2']);
      });
    });

    test('a claim passes over a key whose start is uncommitted, and reports the race', async () => {
      await queueOf(first).submit(one, 'a1 a2 b1');
      await first.jobs.limits.resume('a');
      const worker = await queueOf(second).worker(one);
      const open = await openTransaction(first);

      try {
        await open.store.tryStart({ scope: '', id: 'a1' }, worker.id);

        expect(idsOf(await worker.claim())).toEqual(['b1']);
        expect(await worker.claim()).toMatchObject({ attempts: [], isContended: true });
      } finally {
        await open.commit();
      }
    });

    test('tryStart waits for the key, counts what was started meanwhile, and is dated after the wait', async () => {
      await queueOf(first).submit(twoPerMinute, 'a1 a2 a3');
      const queue = queueOf(second);
      const worker = await queue.worker(twoPerMinute);
      const open = await openTransaction(first);
      await open.store.tryStart({ scope: '', id: 'a1' }, worker.id);

      const waiting = Promise.all([worker.tryStart('a2'), worker.tryStart('a3')]);
      await untilBlocked(first.orm, 2);
      second.clock.advance(5000);
      await open.commit();

      expect((await waiting).sort()).toEqual([false, true]);
      expect([...queue.attempts.values()].map(({ startedAt }) => startedAt)).toEqual([second.clock.now()]);
    });

    test('a claim with a rate is dated after its wait for a connection', async () => {
      const on = await createJobs(driver, { pool: { min: 0, max: 1 } } as OrmOptions);
      try {
        await queueOf(on).submit(twoPerMinute, 'a1 b1');
        const worker = await queueOf(on).worker(twoPerMinute);
        await worker.claim({ limit: 1 });
        const open = await openTransaction(on);

        // The first claim has cached the key, so this one sends no other statement first.
        const waiting = worker.claim({ limit: 1 });
        await open.em.execute('select 1');
        on.clock.advance(5000);
        await open.commit();

        expect((await waiting).attempts).toMatchObject([{ id: 'b1', startedAt: on.clock.now() }]);
      } finally {
        await dropOrm(on.orm);
      }
    });
  }

  /** Each process claims, tries to start jobs by id, and settles, until all jobs have succeeded. */
  async function drain(definition: KeyedDefinition, ids: readonly string[], fails: (attempt: Attempt) => boolean) {
    const left = new Set(ids);
    const running = new Set<string>();
    const started: string[] = [];
    let peak = 0;

    const run = async (on: TestJobs, attempt: Attempt) => {
      started.push(attempt.id);
      running.add(attempt.id);
      peak = Math.max(peak, [...running].filter(id => id[0] === attempt.id[0]).length);
      await on.orm.em.fork().execute('select 1');
      running.delete(attempt.id);
      await on.store.settle([
        fails(attempt) ? rescheduled(attempt, { nextRunAt: on.clock.now() }) : succeeded(attempt),
      ]);
      if (!fails(attempt)) left.delete(attempt.id);
    };
    const work = async (on: TestJobs, worker: Worker, index: number) => {
      while (left.size > 0) {
        const id = [...left][index] ?? ids[0]!;
        const [{ attempts }, byId] = await Promise.all([
          worker.claim({ limit: 6 }),
          on.store.tryStart({ scope: '', id }, worker.id),
        ]);
        await Promise.all([...attempts, ...(byId ? [byId] : [])].map(attempt => run(on, attempt)));
        await nextTurn();
      }
    };

    const workers = await Promise.all(processes.map(on => queueOf(on).worker(definition)));
    // Uncontended, so that the peak doesn't depend on the race.
    await Promise.all((await workers[0]!.claim()).attempts.map(attempt => run(first, attempt)));
    await Promise.all(processes.map((on, index) => work(on, workers[index]!, index)));
    return { started, peak };
  }
});

/** `count` jobs of each key, in turns. */
function idsFor(count: number): string[] {
  return Array.from({ length: count }, (_, index) => keys.map(key => `${key}${index + 1}`)).flat();
}

function queueOf({ jobs, clock }: TestJobs): KeyedQueue {
  return Object.assign(new KeyedQueue(), { jobs, clock });
}
