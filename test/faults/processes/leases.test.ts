import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { systemClock } from '../../../src/core/basics/clock.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { spawnNode, type Child } from '../../support/child.ts';
import { dbNameOf, forEachDriver } from '../../support/orm.ts';
import { randomNumbers } from '../../support/random.ts';
import { useSeveral } from './support/several.ts';
import { eventually } from './support/wait.ts';

const work = defineJob<{ ms: number }>()({ name: 'work', onInterrupt: 'requeue' });
const held = defineJob<unknown>()({ name: 'held', onInterrupt: 'requeue' });

interface Effect {
  readonly job_id: string;
  readonly attempt: number;
  readonly worker: string;
}

forEachDriver(driver => {
  describe('a store', () => {
    const { hosts, clock } = useSeveral(driver, 4);
    const rounds = driver === 'postgresql' ? 50 : 10;

    test('lets exactly one of four callers declare an executor dead, and recovers each of its jobs once', async () => {
      for (let round = 1; round <= rounds; round++) {
        const { jobs } = hosts[0]!;
        const id = `executor-${round}`;
        await jobs.store.register({ id, name: 'n', host: 'h', leaseUntil: clock.now() + 1e6, metadata: {} });
        await jobs.submit(Array.from({ length: 5 }, () => work.create({ ms: 0 })));
        const claimed = await jobs.store.claim({ executorId: id, definitions: [work], queues: null, limit: 5 });
        clock.advance(1000);

        const answers = await Promise.all(hosts.map(host => host.jobs.store.recoverLapsed(100)));

        expect(claimed.attempts).toHaveLength(5);
        expect(answers.flatMap(({ lapsed }) => lapsed)).toEqual([id]);
        expect(answers.reduce((sum, { recovered }) => sum + recovered.length, 0)).toBe(5);
        for (const attempt of claimed.attempts) await jobs.store.cancel(attempt, {});
      }
    });

    test('declares no executor dead just before its lease expires, nor one that renewed at the last moment', async () => {
      const { store } = hosts[0]!.jobs;
      await store.register({ id: 'e', name: 'n', host: 'h', leaseUntil: clock.now() + 1e6, metadata: {} });

      clock.set(clock.now() + 999_999);
      expect(await store.recoverLapsed(10)).toEqual({ lapsed: [], recovered: [] });
      clock.set(clock.now() + 1);
      expect(await store.renew('e', clock.now() + 1e6)).toMatchObject({ answer: 'renewed' });
      expect(await store.recoverLapsed(10)).toEqual({ lapsed: [], recovered: [] });
    });

    test('returns the next lease expiry, if it is within the horizon', async () => {
      const { store } = hosts[0]!.jobs;
      const end = clock.now() + 1e6;
      await store.register({ id: 'later', name: 'n', host: 'h', leaseUntil: end + 1, metadata: {} });
      await store.register({ id: 'next', name: 'n', host: 'h', leaseUntil: end, metadata: {} });

      expect(await store.recoverLapsed(10, end - 1)).toEqual({ lapsed: [], recovered: [] });
      expect(await store.recoverLapsed(10, end + 1)).toEqual({ lapsed: [], recovered: [], nextLapseAt: end });
    });

    test('recovers each job of a dead executor by its own settings: held, requeued, cancelled or out of attempts', async () => {
      const { jobs } = hosts[0]!;
      await jobs.store.register({ id: 'e', name: 'n', host: 'h', leaseUntil: clock.now() + 1e6, metadata: {} });
      const ids = ['hold', 'requeue', 'cancelled', 'spent'];
      await jobs.submit([
        work.create({ ms: 0 }, { id: 'hold', onInterrupt: 'hold' }),
        work.create({ ms: 0 }, { id: 'requeue' }),
        work.create({ ms: 0 }, { id: 'cancelled' }),
        work.create({ ms: 0 }, { id: 'spent', maxAttempts: 1 }),
      ]);
      for (const id of ids) await jobs.store.tryStart({ scope: '', id }, 'e');
      await jobs.scope('').cancel('cancelled');
      clock.advance(1000);

      const { lapsed, recovered } = await hosts[1]!.jobs.store.recoverLapsed(10);
      expect([lapsed, recovered.length]).toEqual([['e'], 4]);

      const found = await Promise.all(ids.map(id => jobs.scope('').get(id)));
      expect(found.map(job => [job!.state, job!.failureReason])).toEqual([
        ['interrupted', 'lease_lapsed'],
        ['queued', 'lease_lapsed'],
        ['cancelled', 'cancel_requested'],
        ['interrupted', 'lease_lapsed'],
      ]);
      expect((await jobs.scope('').attempts('requeue')).map(({ state }) => state)).toEqual(['interrupted']);
    });

    test('starts nothing for an executor that is dead, stopped or unknown', async () => {
      const { jobs } = hosts[0]!;
      await jobs.store.register({ id: 'dead', name: 'n', host: 'h', leaseUntil: clock.now() + 1e6, metadata: {} });
      await jobs.store.register({ id: 'stopped', name: 'n', host: 'h', leaseUntil: null, metadata: {} });
      await jobs.store.retire('stopped');
      clock.advance(1000);
      await jobs.store.recoverLapsed(10);
      const { job } = await jobs.submit(work.create({ ms: 0 }));

      for (const executorId of ['dead', 'stopped', 'unknown']) {
        const answer = await jobs.store.claim({ executorId, definitions: [work], queues: null, limit: 5 });
        expect(answer.attempts).toEqual([]);
        expect(await jobs.store.tryStart(job, executorId)).toBeNull();
      }
      expect(await jobs.store.renew('dead', clock.now() + 1e6)).toEqual({ answer: 'lapsed' });
    });
  });

  describe('processes', () => {
    const { hosts } = useSeveral(driver, 1, { clock: systemClock });
    const children: Child[] = [];
    const only = () => hosts[0]!;
    beforeEach(async () => {
      const em = only().orm.em.fork();
      await em.execute('drop table if exists effect');
      await em.execute('create table effect (job_id varchar(64) primary key, attempt integer, worker varchar(64))');
    });
    afterEach(async () => void (await Promise.all(children.splice(0).map(child => child.kill()))));

    test('that are killed at random still finish every job, with each effect exactly once', async () => {
      const random = randomNumbers(20_260_101);
      const count = driver === 'postgresql' ? 3 : 2;
      const kills = driver === 'postgresql' ? 6 : 3;
      const fleet = await Promise.all(range(count).map(index => start(`w${index}`)));
      const ids: string[] = [];
      const succeeded = async () => (await only().jobs.admin.counts()).byState.succeeded;

      for (let kill = 1; kill <= kills; kill++) {
        const batch = range(20).map(index => {
          const onInterrupt = index % 4 === 0 ? 'hold' : 'requeue';
          return work.create({ ms: Math.floor(random() * 150) }, { id: `${kill}-${index}`, onInterrupt });
        });
        ids.push(...batch.map(({ id }) => id));
        await only()
          .orm.em.fork()
          .transactional(em => only().jobs.stage(em, batch));
        const enough = (await succeeded()) + 1 + Math.floor(random() * 12);
        await eventually(async () => (await succeeded()) >= enough);

        const victim = Math.floor(random() * count);
        await fleet[victim]!.kill('SIGKILL');
        fleet[victim] = await start(`w${victim}`);
      }
      await eventually(async () => {
        const { byState } = await only().jobs.admin.counts();
        return byState.queued + byState.running + byState.awaiting === 0;
      });
      for (const child of fleet) child.process.kill('SIGTERM');
      const exits = await Promise.all(fleet.map(child => child.exited));

      expect(exits.map(({ code }) => code)).toEqual(fleet.map(() => 0));
      const states = new Map(await jobStates());
      expect([...states.keys()].sort()).toEqual([...ids].sort());
      const done = [...states].filter(([, state]) => state === 'succeeded').map(([id]) => id);
      const rest = [...states].filter(([, state]) => state !== 'succeeded');
      expect((await effects()).map(({ job_id }) => job_id).sort()).toEqual(done.sort());
      // Only jobs that must not be repeated are left, and each was interrupted by a kill.
      expect(rest.filter(([id, state]) => state !== 'interrupted' || Number(id.split('-')[1]) % 4 !== 0)).toEqual([]);
      expect(await wrongAttempts()).toEqual([]);
    }, 180_000);

    test('that were suspended past their lease abort their handlers, whose results are discarded', async () => {
      const stopped = await start('stopped');
      await only().jobs.submit(held.create({}, { id: 'held', onInterrupt: 'hold' }));
      await stopped.line('began held 1');
      // The test holds SQLite's write lock meanwhile, because a process that is suspended with it blocks all others.
      const em = only().orm.em.fork();
      await em.transactional(async locking => {
        await locking.execute('delete from effect where 1 = 0');
        stopped.process.kill('SIGSTOP');
      });
      await start('other');
      await eventually(async () => (await only().jobs.scope('').get('held'))!.state === 'interrupted');

      stopped.process.kill('SIGCONT');

      expect(await stopped.line('aborted held')).toBe('aborted held 1 lost');
      await stopped.line('log late_result');
      expect(await only().jobs.scope('').get('held')).toMatchObject({
        state: 'interrupted',
        failureReason: 'lease_lapsed',
      });
    });

    async function start(name: string): Promise<Child> {
      const child = spawnNode('test/faults/processes/programs/worker.ts', [driver, dbNameOf(only().orm), name]);
      children.push(child);
      await child.line('started');
      return child;
    }

    async function rows<T>(sql: string): Promise<T[]> {
      return (await only().orm.em.fork().execute(sql)) as T[];
    }

    async function effects(): Promise<Effect[]> {
      return rows('select * from effect order by job_id');
    }

    async function jobStates(): Promise<Array<[id: string, state: string]>> {
      return (await rows<{ id: string; state: string }>('select id, state from durable_job')).map(({ id, state }) => [id, state]); // prettier-ignore
    }

    /** Attempts that must have no effect, or whose outcome a kill doesn't explain. */
    async function wrongAttempts(): Promise<unknown[]> {
      return rows(`
        select a.job_id, a.ordinal, a.state, a.error, e.attempt
        from durable_job_attempt a left join effect e on e.job_id = a.job_id
        where (a.state = 'succeeded') <> (e.attempt is not null and e.attempt = a.ordinal)
           or a.state not in ('succeeded', 'interrupted')`);
    }
  });
});

function range(count: number): number[] {
  return Array.from({ length: count }, (_, index) => index);
}
