import { expect, test } from '@jest/globals';
import { latch } from '../../executor/support/latch.ts';
import { untilBlocked } from '../../support/lock-waits.ts';
import { aDay, flow, given, member } from './flow.ts';
import { forEachDatabase, forEachStore } from './support.ts';

forEachStore(world => {
  test('`cancelWorkflow()` finds a nested batch beyond the first page of members', async () => {
    const plain = Array.from({ length: 260 }, (_, index) => member.create(index));
    const handler = await given(world, async job => {
      const members = job.id === 'j' ? [...plain, flow.create(null, { id: 'nested' })] : [member.create(0)];
      await job.transactionalStep('a', em => job.stageBatch(em, 'batch', members));
      await job.waitForBatch('batch', aDay);
    });
    await world.start([handler]);
    await Promise.all([world.settled('j'), world.settled('nested')]);

    expect(await world.jobs.scope('other').cancelWorkflow('j')).toEqual({ job: 'not_found', descendants: 0 });
    expect(await world.jobs.cancelWorkflow('j')).toEqual({ job: 'cancelled', descendants: 262 });
  });
});

// SQLite has one writer, so nothing runs beside a step's transaction.
forEachDatabase(
  world => {
    test.each([
      ['j', 'checkpoint', undefined],
      ['j', 'commit', 'cancelled'],
      ['nested', 'checkpoint', undefined],
      ['nested', 'commit', 'cancelled'],
    ])('`cancel()` leaves no member that %s has staged, if it comes before the %s', async (owner, point, state) => {
      const [reached, released] = [latch(), latch()];
      const pause = () => (reached.open(), released.opened);
      const handler = await given(world, async job => {
        await job.transactionalStep('a', async em => {
          if (job.id !== owner) return void (await job.stageBatch(em, 'batch', [flow.create(null, { id: owner })]));

          await job.stageBatch(em, 'batch', [member.create(1, { id: 'late' })]);
          if (point === 'checkpoint') await pause();
          else em.getEventManager().registerSubscriber({ beforeTransactionCommit: pause });
        });
        await job.waitForBatch('batch', aDay);
      });
      await world.start([handler]);
      await reached.opened;

      const cancelling = world.jobs.cancel('j');
      await (point === 'commit' ? untilBlocked(world.orm) : cancelling).finally(() => released.open());
      await Promise.all([cancelling, world.settled(owner)]);

      expect([await world.stateOf(owner), await world.stateOf('late')]).toEqual(['cancelled', state]);
    });
  },
  {},
  [],
  driver => driver !== 'sqlite',
);
