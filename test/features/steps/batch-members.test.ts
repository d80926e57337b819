import { beforeEach, describe, expect, test } from '@jest/globals';
import type { StoreHint } from '../../../src/core/contracts/claims.ts';
import { InvalidOptionError, type JobFilter } from '../../../src/index.ts';
import { refOf, succeeded } from '../../adapter/store/given.ts';
import { forEachStore } from '../limits/keyed-queue.ts';
import { sendMail } from '../../support/builders.ts';
import { BatchQueue, numbered } from './batch-queue.ts';

const all = { limit: 'all' } as const;
const none = { succeeded: 0, failed: 0, cancelled: 0, pending: 0 };

forEachStore(on => {
  let queue: BatchQueue;
  beforeEach(async () => void (queue = await BatchQueue.on(on)));

  describe('waking the owner', () => {
    const recover = async (requeue: 'never') => {
      await queue.store.recover([refOf(await queue.start('last'))], { requeue, reason: 'lease_lapsed' });
    };
    const endings: Array<[string, keyof typeof none, () => Promise<unknown>]> = [
      ['succeeds', 'succeeded', () => queue.end('last')],
      ['fails', 'failed', () => queue.end('last', 'failed')],
      ['is cancelled', 'cancelled', () => on.jobs.cancel('last')],
      ['is cancelled in bulk', 'cancelled', () => on.jobs.scope('').cancelAll({ batchOf: 'owner' }, all)],
      [
        'is recovered after a cancel request',
        'cancelled',
        async () => {
          const attempt = await queue.start('last');
          await on.jobs.cancel('last');
          await queue.store.recover([refOf(attempt)], { requeue: 'declared', reason: 'lease_lapsed' });
        },
      ],
      [
        'is interrupted, and then marked as succeeded',
        'succeeded',
        async () => {
          await recover('never');
          expect(await queue.isDue()).toBe(false);
          await on.jobs.markSucceeded('last');
        },
      ],
      [
        'is interrupted, and then purged',
        'cancelled',
        async () => {
          await queue.end('last', 'interrupted');
          expect(await queue.isDue()).toBe(false);
          await on.jobs.scope('').purge({ ids: ['last'] }, all);
        },
      ],
    ];

    test.each(endings)('the owner is due when its last member %s', async (_, state, end) => {
      await queue.waitingFor(['first', 'last']);
      await queue.end('first', 'failed');
      expect(await queue.isDue()).toBe(false);

      await end();

      expect(await queue.isDue()).toBe(true);
      expect(await queue.counts()).toEqual({ ...none, total: 2, failed: 1, [state]: state === 'failed' ? 2 : 1 });
    });

    test('a member that is cancelled with its parent wakes the owner', async () => {
      await queue.submit(['parent']);
      await queue.submit(['member'], { after: [queue.key('parent')] });
      await queue.suspend(await queue.ownerOf(['member']));

      await queue.end('parent', 'failed');

      expect(await queue.isDue()).toBe(true);
    });

    test('a member that a dedupe merge deletes counts as cancelled, and wakes the owner', async () => {
      const dedupe = { key: 'all', while: 'waiting', replace: true } as const;
      const { job } = await on.jobs.submit(sendMail.create({}, { dedupe }));
      await queue.suspend(await queue.ownerOf([job.id]));

      await on.jobs.submit(sendMail.create({}, { dedupe }));

      expect(await queue.isDue()).toBe(true);
      expect(await queue.counts()).toEqual({ ...none, total: 1, cancelled: 1 });
    });

    test('the end of a member queues its children and wakes the owners of all its batches', async () => {
      await queue.waitingFor(['shared'], 'one');
      await queue.waitingFor(['shared'], 'two');
      await queue.submit(['child'], { after: [queue.key('shared')] });

      await queue.end('shared');

      expect([await queue.isDue('one'), await queue.isDue('two'), await queue.isDue('child')]).toEqual([
        true,
        true,
        true,
      ]);
    });

    test('executors are notified of the owner', async () => {
      await queue.waitingFor(['member']);
      const attempt = await queue.start('member');
      const hints: StoreHint[] = [];
      const unsubscribe = queue.store.subscribe(hint => hints.push(hint));

      await queue.store.settle([succeeded(attempt)]);
      await unsubscribe();

      expect(hints).toMatchObject([{ kind: 'due' }]);
    });

    test('an owner that is about to suspend keeps its wake-up', async () => {
      await queue.submit(['member']);
      const owner = await queue.ownerOf(['member']);
      await queue.arm(owner);

      await queue.end('member');
      await queue.snooze(owner);

      expect(await queue.isDue()).toBe(true);
    });

    test('a batch that is not awaited yet does not end another wait of its owner', async () => {
      await queue.submit(['early', 'late']);
      const owner = await queue.ownerOf(['early']);
      await queue.addBatch(owner, 'awaited', ['late']);
      await queue.suspend(owner);

      await queue.end('early');

      expect(await queue.isDue()).toBe(false);
    });

    test('members that had finished before they were added count as they ended, and only once', async () => {
      await queue.submit(['good', 'bad', 'new']);
      await queue.end('good');
      await queue.end('bad', 'failed');

      await queue.suspend(await queue.ownerOf(['good', 'bad', 'new', 'good']));
      expect(await queue.counts()).toEqual({ ...none, total: 3, succeeded: 1, failed: 1, pending: 1 });
      await queue.end('new');

      expect(await queue.isDue()).toBe(true);
    });

    test('a failed member that is retried is pending again', async () => {
      await queue.waitingFor(['a', 'b']);
      await queue.end('b', 'failed');

      await on.jobs.deadLetters.resurrect({ batchOf: 'owner' }, all);
      await queue.end('a');
      expect([await queue.isDue(), await queue.hasPendingMember()]).toEqual([false, true]);
      await queue.end('b');

      expect(await queue.isDue()).toBe(true);
      expect(await queue.counts()).toEqual({ ...none, total: 2, succeeded: 2 });
    });

    test('a retried member that the probe has passed still wakes the owner', async () => {
      const [retried, ...others] = numbered(150).reverse();
      await queue.waitingFor([retried!, ...others]);
      await queue.end(retried!, 'failed');
      await on.jobs.resurrect(retried!);

      await on.jobs.scope('').cancelAll({ ids: others }, all);
      expect(await queue.hasPendingMember()).toBe(true);
      if (await queue.isDue()) await queue.suspend(await queue.start('owner'));
      expect(await queue.isDue()).toBe(false);
      await queue.end(retried!);

      expect(await queue.isDue()).toBe(true);
      expect(await queue.counts()).toEqual({ ...none, total: 150, succeeded: 1, cancelled: 149 });
    });
  });

  describe('dependencies', () => {
    test('members are not relatives of each other, and have no children', async () => {
      await queue.waitingFor(['a', 'b', 'c']);
      await queue.submit(['child'], { after: [queue.key('a')] });

      const family = await on.jobs.family('a', { limit: 2 });

      expect(family).toMatchObject({ jobs: [{ id: 'a' }, { id: 'child' }], isMore: false });
      expect(family.edges).toEqual([{ parentId: 'a', childId: 'child' }]);
      expect(await queue.store.areParents!([queue.key('a'), queue.key('b')])).toEqual([true, false]);
    });
  });

  describe('deleting members', () => {
    const endAll = async () => {
      await queue.waitingFor(['good', 'bad', 'cancelled', 'interrupted']);
      await queue.end('good');
      await queue.end('bad', 'failed');
      await on.jobs.cancel('cancelled');
      await queue.end('interrupted', 'interrupted');
    };

    test('retention spares members, also after the wait, until their owner has finished', async () => {
      await endAll();
      await queue.submit(['other']);
      await queue.end('other');
      expect(await queue.prune()).toBe(1);

      on.clock.advance(86_400_000);
      const owner = await queue.start('owner');
      await queue.endWait(owner);
      expect(await queue.prune()).toBe(0);

      await queue.store.settle([succeeded(owner)]);
      expect(await queue.prune()).toBe(5);
    });

    test('a purged member counts as cancelled unless it had succeeded', async () => {
      await endAll();

      expect(await on.jobs.scope('').purge({ batchOf: 'owner' }, all)).toMatchObject({ affected: 4 });

      expect(await queue.counts()).toEqual({ ...none, total: 4, succeeded: 1, cancelled: 3 });
    });
  });

  describe('the filter batchOf', () => {
    const idsOf = ({ jobs }: { readonly jobs: ReadonlyArray<{ readonly id: string }> }) =>
      jobs.map(({ id }) => id).sort();

    beforeEach(async () => {
      await queue.submit(['a', 'b', 'c', 'stranger']);
      await queue.addBatch(await queue.ownerOf(['a', 'b']), 'second', ['b', 'c']);
      await queue.waitingFor(['c', 'foreign'], 'other');
      await (await BatchQueue.on(on, 'acme')).waitingFor(['stranger']);
      await queue.end('a', 'failed');
    });

    test('lists and searches the members of all batches of a job, in its scope', async () => {
      const list = async (filter: JobFilter, page = {}) =>
        idsOf(await on.jobs.scope('').list({ batchOf: 'owner', ...filter }, page));

      expect(await list({})).toEqual(['a', 'b', 'c']);
      expect(await list({ states: ['failed'] })).toEqual(['a']);
      expect(await list({ text: 'B', textIn: ['id'] })).toEqual(['b']);
      expect(await list({}, { order: 'due' })).toEqual(['b', 'c']);
      expect(await list({}, { order: 'ended' })).toEqual(['a']);
      expect(await list({ batchOf: 'nobody' })).toEqual([]);
    });

    test('pages through the members', async () => {
      const first = await on.jobs.scope('').list({ batchOf: 'owner' }, { limit: 2 });
      const second = await on.jobs.scope('').list({ batchOf: 'owner' }, { limit: 2, cursor: first.next! });

      expect([idsOf(first), idsOf(second), second.next]).toEqual([['b', 'c'], ['a'], null]);
    });

    test('counts each member once', async () => {
      const filter = { scope: '', batchOf: 'owner' };

      expect(await on.jobs.admin.counts(filter)).toMatchObject({ total: 3, byState: { failed: 1, queued: 2 } });
      expect(await on.jobs.admin.count(filter, { upTo: 3 })).toEqual({ count: 3, isMore: false });
      expect(await on.jobs.admin.count(filter, { upTo: 2 })).toEqual({ count: 2, isMore: true });
      expect(await queue.store.countsByReason(filter)).toEqual([{ reason: 'permanent_error', count: 1 }]);
    });

    test('without a scope, selects the members of the job with that id in every scope', async () => {
      const filter = { batchOf: 'owner' };

      expect(idsOf(await on.jobs.admin.list(filter))).toEqual(['a', 'b', 'c', 'stranger']);
      expect(idsOf(await on.jobs.admin.list(filter, { order: 'due' }))).toEqual(['b', 'c', 'stranger']);
      expect(idsOf(await on.jobs.admin.list(filter, { order: 'ended' }))).toEqual(['a']);
      expect(await on.jobs.admin.counts(filter)).toMatchObject({ total: 4 });
      expect(await on.jobs.admin.count(filter, { upTo: 10 })).toEqual({ count: 4, isMore: false });
    });

    test('cancels only the members', async () => {
      await on.jobs.scope('').cancelAll({ batchOf: 'owner' }, all);

      expect(idsOf(await on.jobs.admin.list({ states: ['cancelled'] }))).toEqual(['b', 'c']);
    });

    test('as onlyIf, protects other jobs', async () => {
      const answers = await queue.store.cancelAll!([queue.key('b'), queue.key('stranger'), queue.key('foreign')], {
        onlyIf: { batchOf: 'owner' },
      });

      expect(answers).toEqual(['cancelled', 'not_found', 'not_found']);
    });

    test('refuses a value that is no id', async () => {
      for (const batchOf of ['', 'batch 1', 7, null, ['owner']]) {
        await expect(on.jobs.scope('').cancelAll({ batchOf } as JobFilter, all)).rejects.toThrow(InvalidOptionError);
      }
    });
  });
});
