import { beforeEach, expect, test } from '@jest/globals';
import { scopeHash } from '../../../src/core/job/option-checks.ts';
import { Jobs } from '../../../src/jobs.ts';
import { openTransaction } from '../../adapter/store/contention.ts';
import { rescheduled, setColumns, succeeded } from '../../adapter/store/given.ts';
import { Log } from '../../executor/support/log.ts';
import { useJobs } from '../../support/builders.ts';
import { countLockWaits } from '../../support/lock-waits.ts';
import { forEachDriver } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { addAwaitedBatches, BatchQueue } from './batch-queue.ts';

forEachDriver(driver => {
  const on = useJobs(driver);
  let queue: BatchQueue;
  beforeEach(async () => void (queue = await BatchQueue.on(on)));

  const sweep = () => on.store.resolve({ limit: 1000 });
  /** As a process does that dies after its commit, or that doesn't know batches. */
  const endUnnoticed = (id: string) => setColumns(on.orm, queue.key(id), { state: 'succeeded', finished_at: 1 });
  const cancelUncommitted = async (id: string) => {
    const em = on.orm.em.fork();
    await em.begin();
    await on.jobs.scope('').in(em).cancel(id);
    return em;
  };

  test("a member that ends in the application's transaction wakes the owner only if that commits", async () => {
    await queue.waitingFor(['member']);

    await (await cancelUncommitted('member')).rollback();
    expect(await queue.isDue()).toBe(false);
    await (await cancelUncommitted('member')).commit();

    expect(await queue.isDue()).toBe(true);
  });

  test('the sweep wakes the owners whose wake-up was lost, beyond its first page, and no others', async () => {
    await addAwaitedBatches(on.orm, 450, on.clock.now() + 1_000_000);
    await queue.waitingFor(['pending']);

    await sweep();

    const { jobs } = await on.jobs.admin.list({ states: ['queued'], dueAfter: new Date(on.clock.now() / 1000) });
    expect(jobs.map(({ id }) => id)).toEqual(['owner']);
  });

  test('the sweep leaves an owner its backoff', async () => {
    await queue.submit(['member']);
    const owner = await queue.ownerOf(['member']);
    await queue.arm(owner);
    await on.store.settle([rescheduled(owner, { nextRunAt: on.clock.now() + 60_000_000 })]);
    await endUnnoticed('member');

    await sweep();

    expect(await queue.isDue()).toBe(false);
  });

  test('a new job with the id of a deleted owner neither keeps nor lists its members', async () => {
    await queue.waitingFor(['member']);
    await on.orm.em.fork().execute(`delete from durable_job where id = 'owner'`);
    await queue.submit(['owner'], { notBefore: new Date('2031-01-01') });

    await queue.end('member');

    expect(await queue.isDue()).toBe(false);
    expect(await on.jobs.scope('').counts({ batchOf: 'owner' })).toMatchObject({ total: 0 });
    expect(await on.jobs.admin.counts({ batchOf: 'owner' })).toMatchObject({ total: 0 });
    expect(await queue.prune()).toBe(1);
  });

  test('without the table of steps, maintenance goes on, and a failed wake-up is logged', async () => {
    const log = new Log();
    queue = await BatchQueue.on({
      clock: on.clock,
      jobs: new Jobs({ orm: on.orm, clock: on.clock, logger: log, notifications: false }),
    });
    await queue.waitingFor(['member']);
    await on.orm.em.fork().execute('alter table durable_job_step rename to elsewhere');

    try {
      await queue.end('member');
      expect(await sweep()).toEqual({ queued: 0, cancelled: 0 });
      expect(await queue.prune()).toBe(1);
    } finally {
      await on.orm.em.fork().execute('alter table elsewhere rename to durable_job_step');
    }

    expect(log.troubles).toEqual(['batch_wake_failed']);
    await sweep();
    expect(await queue.isDue()).toBe(true);
  });

  if (driver === 'sqlite') return;

  async function untilBlockedOr(call: Promise<unknown>): Promise<void> {
    let hasEnded = false;
    const end = () => (hasEnded = true);
    call.then(end, end);

    await until(async () => hasEnded || (await countLockWaits(on.orm)) > 0);
  }

  test("two last members that end without seeing each other don't both miss the wake-up", async () => {
    await queue.waitingFor(['a', 'b']);
    const transactions = [await cancelUncommitted('a'), await cancelUncommitted('b')];

    await Promise.all(transactions.map(em => em.commit()));

    expect(await queue.isDue()).toBe(true);
  });

  test('a running job that is ending while it becomes a member is not reported as pending', async () => {
    // After its lock timeout, the check rightly reports the member. A round that stalls for so long proves nothing, and is repeated.
    const lockTimeoutMs = 2000;
    let [round, isPending] = [0, true];

    await until(async () => {
      const [id, owner] = [`member-${++round}`, `owner-${round}`];
      await queue.submit([id]);
      const member = await queue.start(id);
      const ending = await openTransaction(on);
      await ending.store.settle([succeeded(member)]);
      await queue.arm(await queue.ownerOf([id], owner));

      const began = performance.now();
      const answer = queue.hasPendingMember(owner);
      await untilBlockedOr(answer);
      await ending.commit();
      isPending = await answer;

      return performance.now() - began < lockTimeoutMs;
    });

    expect(isPending).toBe(false);
  });

  test('an owner that stays locked is left to the sweep, and delays no other', async () => {
    await queue.waitingFor(['member'], 'locked');
    await queue.waitingFor(['member'], 'free');
    const holder = await openTransaction(on);
    await holder.em.execute(
      `select 1 from durable_job where scope_hash = '${scopeHash('')}' and id = 'locked' for update`,
    );

    await queue.end('member');
    await holder.commit();
    expect([await queue.isDue('locked'), await queue.isDue('free')]).toEqual([false, true]);
    await sweep();

    expect(await queue.isDue('locked')).toBe(true);
  });
});
