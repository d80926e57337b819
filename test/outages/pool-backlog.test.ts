// The fault matrix shows that the leases survive a backlog. These tests cover each driver's wait queue.
import { afterEach, expect, test } from '@jest/globals';
import { Jobs } from '../../src/jobs.ts';
import { latch } from '../executor/support/latch.ts';
import { Log } from '../executor/support/log.ts';
import { forEachConcurrentDriver } from '../support/concurrent-drivers.ts';
import { createOrm, dropOrm, type TestOrm } from '../support/orm.ts';
import { aMessage, entities, handleOrder, sendReceipt, type Em } from '../unit-of-work/world.ts';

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

    const answers = await Promise.all([
      jobs.store.renew('e', leaseUntil + 1),
      jobs.unitOfWork.consume(aMessage(), 'billing', handleOrder),
    ]);
    gate.open();
    await settled.opened;
    const servedBefore = served.length;
    isSlow = false;
    await Promise.all(backlog);
    await executor.stop();

    expect(answers).toMatchObject([{ answer: 'renewed' }, { outcome: 'processed' }]);
    expect(servedBefore).toBeLessThan(100);
    expect(served).toEqual(indexes);
  });
});
