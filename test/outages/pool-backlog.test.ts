// The fault matrix shows that the leases survive a backlog. These tests cover each driver's wait queue.
import { afterEach, expect, test } from '@jest/globals';
import { Jobs } from '../../src/jobs.ts';
import { Log } from '../executor/support/log.ts';
import { forEachConcurrentDriver } from '../support/concurrent-drivers.ts';
import { createOrm, dropOrm, type TestOrm } from '../support/orm.ts';
import { aMessage, entities, handleOrder, type Em } from '../unit-of-work/world.ts';

forEachConcurrentDriver(driver => {
  let orm: TestOrm;
  afterEach(() => dropOrm(orm));

  test("a renewal and a message pass the application's backlog, which keeps its order", async () => {
    orm = await createOrm(driver, entities, { pool: { min: 0, max: 1 } });
    const jobs = new Jobs<Em>({ orm, logger: new Log(), notifications: false });
    const leaseUntil = Date.now() * 1000;
    await jobs.store.register({ id: 'e', name: 'e', host: 'h', leaseUntil, metadata: {} });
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
    const servedBefore = served.length;
    isSlow = false;
    await Promise.all(backlog);

    expect(answers).toMatchObject([{ answer: 'renewed' }, { outcome: 'processed' }]);
    expect(servedBefore).toBeLessThan(100);
    expect(served).toEqual(indexes);
  });
});
