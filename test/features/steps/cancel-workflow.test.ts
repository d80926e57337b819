import { expect, test } from '@jest/globals';
import { Visitor } from '../../dashboard/support/visitor.ts';
import { latch } from '../../executor/support/latch.ts';
import { untilBlocked } from '../../support/lock-waits.ts';
import { aDay, flow, given, member } from './flow.ts';
import { forEachDatabase, forEachStore } from './support.ts';

forEachStore(world => {
  test('`cancelWorkflow()` finds a nested batch beyond the first page of members', async () => {
    const plain = Array.from({ length: 260 }, (_, index) => member.create(index));
    const handler = await given(world, async job => {
      const members = job.id === 'j' ? [flow.create(null, { id: 'nested' }), ...plain] : [member.create(0)];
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
    ])(
      '`cancelWorkflow()` leaves no member that %s has staged, if it comes before the %s',
      async (owner, point, state) => {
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

        const cancelling = world.jobs.cancelWorkflow('j');
        await (point === 'commit' ? untilBlocked(world.orm) : cancelling).finally(() => released.open());
        await Promise.all([cancelling, world.settled(owner)]);

        expect([await world.stateOf(owner), await world.stateOf('late')]).toEqual(['cancelled', state]);
      },
    );
  },
  {},
  [],
  driver => driver !== 'sqlite',
);

const statements: string[] = [];

forEachDatabase(
  world => {
    test('`cancelWorkflow()` sets a statement timeout only in the dashboard', async () => {
      const setsTimeout = async (cancel: () => Promise<unknown>) => {
        statements.length = 0;
        await cancel();
        return statements.some(text => text.includes('statement_timeout'));
      };
      const handler = await given(world, job =>
        job.transactionalStep('a', em => job.stageBatch(em, 'batch', [member.create(1, { id: 'member' })])),
      );
      await world.start([handler]);
      await world.settled('j');
      await world.stop();
      const visitor = new Visitor(world);

      expect(await setsTimeout(() => world.jobs.cancelWorkflow('j'))).toBe(false);
      expect(await world.stateOf('member')).toBe('cancelled');
      expect(
        await setsTimeout(() => visitor.post({ page: 'job', scope: '', id: 'j' }, { action: 'cancel-workflow' })),
      ).toBe(true);
    });
  },
  { debug: ['query'], colors: false, logger: text => void statements.push(text) },
  [],
  driver => driver === 'postgresql',
);
