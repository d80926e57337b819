import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import type { Attempt } from '../../src/core/contracts/attempt.ts';
import type { Store } from '../../src/core/contracts/store.ts';
import { UnknownAttempts } from '../../src/executor/maintenance/unknown-attempts.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { latch } from './support/latch.ts';
import { ManualClock } from './support/manual-clock.ts';
import { tapped, type Taps } from './support/tap.ts';
import { World } from './support/world.ts';

const work = defineJob<object>()({ name: 'work', maxAttempts: 1 });
const quick = { pollInterval: 20, progressInterval: 20, renewEvery: 20, maintenanceInterval: 20 };
/** Simulates a failover: the settlement is acknowledged but lost. */
const lostSettlement: Taps['settle'] = async (call, settlements) =>
  settlements.some(({ id }) => id === 'a') ? [{ answer: 'settled', state: 'succeeded' }] : call();

forEachDriver(driver => {
  let clock: ManualClock;
  let world: World;
  beforeEach(async () => void (world = await World.open(driver, { clock: (clock = new ManualClock()) })));
  afterEach(() => world.close());

  test.each([
    ['1h', false],
    ['1h', true],
    [false, false],
  ] as const)(
    'a job whose outcome was lost in a failover is recovered and not run again (lease: %s, failed claim: %s)',
    async (lease, failsClaim) => {
      let [starts, failures] = [0, 0];
      await world.jobs.submit(work.create({}, { id: 'a' }));
      const claim: Taps['claim'] = call =>
        failsClaim && starts > 0 && failures++ < 3 ? Promise.reject(new Error('gone')) : call();

      await world
        .executor(
          [world.jobs.handler(work, () => void starts++)],
          { ...quick, lease },
          { claim, settle: lostSettlement },
        )
        .start();

      expect(await world.log.until('outcome_lost')).toMatchObject({ level: 'warn', id: 'a', attempt: 1 });
      expect(await world.job('a')).toMatchObject({ state: 'interrupted', attemptCount: 1 });
      expect(starts).toBe(1);
    },
  );

  test('a lost outcome is recovered while every slot is taken', async () => {
    const gate = latch();
    await world.jobs.submit([work.create({}, { id: 'a', priority: 1 }), work.create({}, { id: 'b' })]);
    const handler = world.jobs.handler(work, job => (job.id === 'b' ? gate.opened : undefined));

    await world.executor([handler], { ...quick, lease: '1h', concurrency: 1 }, { settle: lostSettlement }).start();

    await until(async () => (await world.job('a')).state === 'interrupted');
    gate.open();
  });

  test('renewals that see a claim before its response arrives do not release its jobs', async () => {
    let renewals = 0;
    await world.jobs.submit(work.create({}, { id: 'a' }));
    const taps: Taps = {
      renew: call => (renewals++, call()),
      claim: async call => {
        const answer = await call();
        const enough = renewals + 4;
        await until(() => answer.attempts.length === 0 || renewals >= enough);
        return answer;
      },
    };

    await world.executor([world.jobs.handler(work, () => {})], { ...quick, lease: '1h' }, taps).start();

    await until(async () => (await world.job('a')).finishedAt !== null);
    expect(await world.job('a')).toMatchObject({ state: 'succeeded', attemptCount: 1 });
    expect(world.log.troubles).toEqual([]);
  });

  test.each([true, false])(
    'after more attempts than are remembered, only a later one is released (the store lists start times: %s)',
    async listsStarts => {
      const real = world.jobs.store;
      const store: Store = listsStarts ? real : tapped(real, { running: () => real.running({ limit: 10 }) });
      const lease = { executorId: 'e', isLost: false };
      const { events, log: logger } = world;
      const unknown = new UnknownAttempts({
        store,
        lease,
        knows: () => false,
        onFound() {},
        limit: 10,
        events,
        logger,
      });
      await store.register({ id: 'e', name: 'e', host: 'h', leaseUntil: null, metadata: {} });
      await world.jobs.submit(['ran', 'unbegun'].map(id => work.create({}, { id })));
      const ran = (await store.tryStart({ scope: '', id: 'ran' }, 'e')) as Attempt;
      unknown.begin(ran);
      for (let count = 0; count < 10_000; count++) unknown.begin({ ...ran, token: `other-${count}` });
      clock.advance(1);
      await store.tryStart({ scope: '', id: 'unbegun' }, 'e');

      await unknown.reconcile(true);

      expect(await world.job('ran')).toMatchObject({ state: 'interrupted', attemptCount: 1 });
      expect(await world.job('unbegun')).toMatchObject({ state: 'queued', attemptCount: 0 });
    },
  );
});
