// The fault matrix shows that the leases survive a backlog. These tests cover each driver's wait queue.
import { afterEach, expect, test } from '@jest/globals';
import { Jobs } from '../../../src/jobs.ts';
import { BrokerInbox } from '../../../src/unit-of-work/broker-inbox.ts';
import { latch } from '../../executor/support/latch.ts';
import { Log } from '../../executor/support/log.ts';
import { ManualClock } from '../../executor/support/manual-clock.ts';
import { adapterOf } from '../../support/adapter.ts';
import { forEachConcurrentDriver } from '../../support/concurrent-drivers.ts';
import { createOrm, dropOrm, type TestOrm } from '../../support/orm.ts';
import { aMessage, entities, handleOrder, sendReceipt, type Em } from '../../unit-of-work/world.ts';

forEachConcurrentDriver(driver => {
  let orm: TestOrm;
  afterEach(() => dropOrm(orm));

  test("a renewal, a message and a job's outcome pass the application's backlog, which keeps its order", async () => {
    orm = await createOrm(driver, entities, { pool: { min: 0, max: 1 } });
    const jobs = new Jobs<Em>({ orm, logger: new Log(), notifications: false });
    const leaseUntil = (Date.now() + 600_000) * 1000;
    await jobs.store.register({ id: 'e', name: 'e', host: 'h', leaseUntil, metadata: {} });
    const [entered, gate, settled] = [latch(), latch(), latch()];
    const executor = jobs.executor({ handlers: [jobs.handler(sendReceipt, () => (entered.open(), gate.opened))] });
    jobs.events.subscribe(({ event }) => void (event === 'attempt_settled' && settled.open()));
    await jobs.submit(sendReceipt.create({ payment: 'p' }));
    await executor.start();
    await entered.opened;
    const endBacklog = await startBacklog();

    const answers = await Promise.all([
      jobs.store.renew('e', leaseUntil + 1),
      jobs.unitOfWork.consume(aMessage(), 'billing', handleOrder),
    ]);
    gate.open();
    await settled.opened;
    const servedBefore = await endBacklog();
    await executor.stop();

    expect(answers).toMatchObject([{ answer: 'renewed' }, { outcome: 'processed' }]);
    expect(servedBefore).toBeLessThan(100);
  });

  test("a relay's poll and a broker consumer's own statements pass it too", async () => {
    orm = await createOrm(driver, entities, { pool: { min: 0, max: 1 } });
    const jobs = new Jobs<Em>({ orm, logger: new Log(), notifications: false });
    const inbox = new BrokerInbox(jobs, {
      consumer: 'billing',
      stopping: new AbortController().signal,
      concurrency: null,
    });
    const lease = inbox.access.deadLettersOf('billing', { addresses: ['billing'] }).lease('receiver');
    const outbox = adapterOf(orm.em, new ManualClock()).makeOutbox();
    // A relay claims before it polls, and that first write patches the pool.
    await outbox.claim({ isOrdered: false, limit: 1, leaseMs: 60_000 });
    const endBacklog = await startBacklog();

    const answers = await Promise.all([
      outbox.isAnyDue(),
      inbox.probe(),
      inbox.listNearLimit(aMessage()),
      lease.take(20_000),
    ]);

    expect(await endBacklog()).toBeLessThan(100);
    expect(answers).toEqual([false, true, undefined, true]);
  });

  /** Queues 200 slow transactions. The returned function ends them, checks their order, and returns how many had begun. */
  async function startBacklog(): Promise<() => Promise<number>> {
    const slowQuery = driver === 'postgresql' ? 'select pg_sleep(0.1)' : 'select sleep(0.1)';
    const indexes = Array.from({ length: 200 }, (_, index) => index);
    const served: number[] = [];
    let isSlow = true;
    const backlog = indexes.map(index =>
      orm.em.fork().transactional(async em => {
        served.push(index);
        if (isSlow) await em.execute(slowQuery);
      }),
    );
    await backlog[0];

    return async () => {
      const servedBefore = served.length;
      isSlow = false;
      await Promise.all(backlog);
      expect(served).toEqual(indexes);

      return servedBefore;
    };
  }
});
