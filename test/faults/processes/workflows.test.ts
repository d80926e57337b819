import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { systemClock } from '../../../src/core/basics/clock.ts';
import { jobEntities, Jobs } from '../../../src/index.ts';
import { Log } from '../../executor/support/log.ts';
import { spawnNode, type Child } from '../../support/child.ts';
import { createOrm, dbNameOf, dropOrm, forEachDriver, type TestOrm } from '../../support/orm.ts';
import { trailSchema } from '../../support/trail.entity.ts';
import type { Fault } from './programs/steps-worker.ts';
import { checkout, checkoutHandler, everyTrail, trailsIn } from './support/checkout-workflow.ts';
import { eventually } from './support/wait.ts';

forEachDriver(driver => {
  const children: Child[] = [];
  let orm: TestOrm;
  let jobs: Jobs;
  beforeEach(async () => {
    orm = await createOrm(driver, [...jobEntities, trailSchema], { file: true });
    jobs = new Jobs({ orm, logger: new Log() }) as Jobs;
    await jobs.submit(checkout.create(null, { id: 'checkout' }));
  });
  afterEach(async () => {
    await Promise.all(children.splice(0).map(child => child.kill()));
    await dropOrm(orm);
  });

  test('a workflow survives four kills, and changes each entity once per step', async () => {
    await killAt('kill before the commit', 'open');
    expect(await trailsIn(orm)).toEqual({});
    await killAt('kill after the commit', 'open');
    expect(await trailsIn(orm)).toEqual({ order: 'open' });
    await killAt('kill', 'charge');
    expect(await trailsIn(orm)).toEqual({ order: 'open page-1 page-2', stock: 'reserve' });
    await killAt('kill before the commit', 'refund');
    expect(await trailsIn(orm)).toMatchObject({ payment: 'charge' });

    expect(await finish()).toEqual(['refund', 'close']);

    expect(await trailsIn(orm)).toEqual(everyTrail);
  }, 300_000);

  // On SQLite, a process that is frozen in a transaction holds the write lock, so no other can take over.
  test.each(driver === 'sqlite' ? ['charge'] : ['charge', 'page-2'])(
    'a process that was frozen with the unflushed change %s, and wakes after a takeover, writes nothing',
    async place => {
      // The late write is then an update, which no primary key refuses.
      await orm.em.fork().insert(trailSchema, { id: 'payment', entries: 'deposit' });
      const frozen = await spawnUntil('freeze', place);
      const afterLease = new Jobs({ orm, clock: { now: () => systemClock.now() + 120e6 } });
      expect((await afterLease.store.recoverLapsed(10)).recovered).toHaveLength(1);
      await jobs.runNow('checkout');
      expect((await finish())[0]).toBe(place);
      const steps = await jobs.steps('checkout', { payload: true });

      // Repeated, because the first SIGCONT may precede the SIGSTOP.
      await eventually(() => frozen.process.kill('SIGCONT') && /log (attempt_lost|late_result)/.test(frozen.stdout()));
      await frozen.kill('SIGTERM');

      expect(await trailsIn(orm)).toEqual({ ...everyTrail, payment: 'deposit charge refund' });
      expect(await jobs.steps('checkout', { payload: true })).toEqual(steps);
      expect(await jobs.get('checkout')).toMatchObject({ state: 'succeeded' });
    },
  );

  async function killAt(fault: Fault, place: string): Promise<void> {
    const child = await spawnUntil(fault, place);
    expect(await child.exited).toMatchObject({ signal: 'SIGKILL' });
  }

  async function spawnUntil(fault: Fault, place: string): Promise<Child> {
    const child = spawnNode('test/faults/processes/programs/steps-worker.ts', [driver, dbNameOf(orm), fault, place]);
    children.push(child);
    await child.line(`at ${place}`);

    return child;
  }

  /** Runs the workflow to its end in this process, and returns the steps that it had to run. */
  async function finish(): Promise<string[]> {
    const places: string[] = [];
    const handlers = [checkoutHandler(jobs, place => places.push(place))];
    const executor = jobs.executor({ handlers, lease: false, pollInterval: 50 });
    await executor.start();
    try {
      await eventually(async () => (await jobs.get('checkout'))!.state === 'succeeded');
    } finally {
      await executor.stop();
    }
    return places;
  }
});
