import { describe, expect, test } from '@jest/globals';
import { Jobs, type InboxFilter, type LogFields } from '../../src/index.ts';
import { adapterOf } from '../support/adapter.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { useDeadLetters, type DeadLetter } from './support/dead-letters.ts';

const second = (count: number) => new Date(count * 1000);

forEachDriver(driver => {
  const on = useJobs(driver);
  const { add, stored, execute } = useDeadLetters(on);

  describe('the warning of replayAll()', () => {
    async function warningsOf(filter: InboxFilter, options: { limit?: number; preview?: boolean } = {}) {
      const warnings: LogFields[] = [];
      const logger = { info: () => {}, error: () => {}, warn: (fields: LogFields) => void warnings.push(fields) };
      await new Jobs({ orm: on.orm, clock: on.clock, logger }).inbox.replayAll(filter, { limit: 'all', ...options });
      return warnings;
    }
    const warning = (count: number, consumer = 'billing') => ({ event: 'replay_overtakes', consumer, count });

    test.each<InboxFilter>([{ since: second(2) }, { before: second(9) }, { names: ['order.paid'] }, { ids: ['new'] }])(
      'counts the older letter of a key that %j leaves out, and queues the selected one',
      async filter => {
        const key = 'k'.repeat(300);
        await add({ id: 'old', key, name: 'order.placed', at: filter.before ? 10 : 1 }, { id: 'new', key });

        expect(await warningsOf(filter, { preview: true })).toEqual([]);
        expect(await warningsOf(filter)).toEqual([warning(1)]);
        expect(await stored('queued')).toEqual(['new']);
      },
    );

    test('is logged once for each consumer, across batches', async () => {
      const letters = (name: string) =>
        Array.from({ length: 300 }, (_, index) => ({ id: `${name}-${index}`, name, key: `k${index}` }));
      const shipping = (name: string) => ({ id: name, name, key: 'k1', consumer: 'shipping' });
      await add(...letters('old'), shipping('old'), ...letters('new'), shipping('new'));

      expect(await warningsOf({ names: ['new'] })).toEqual([warning(300), warning(1, 'shipping')]);
    });

    test.each<InboxFilter>([{}, { keys: ['k'] }, { ids: ['new'] }])(
      'counts the older unstored letters of the consumer for %j',
      async filter => {
        await add(
          { id: 'old', state: null, received: 1 },
          { id: 'at its limit', state: null, received: 2, receipt: 'failed' },
          { id: 'new', key: 'k', received: 2 },
          { id: 'newer', state: null, received: 3 },
          { id: 'other', state: null, received: 1, consumer: 'shipping' },
        );

        expect(await warningsOf(filter)).toEqual([warning(2)]);
      },
    );

    test.each<[string, Partial<DeadLetter>, Partial<DeadLetter>?]>([
      ['has another key', { key: 'K' }],
      ['has another consumer', { consumer: 'shipping' }],
      ['is newer', { ordinal: 3 }],
      ['is already queued', { state: 'queued' }],
      ['was processed', { receipt: 'processed' }],
      ["isn't ordered", { ordered: false }],
      ["precedes one that isn't ordered", {}, { ordered: false }],
      ["isn't stored, and precedes one that isn't ordered", { state: null }, { ordered: false }],
    ])('is not logged for a letter that %s', async (_, leftOut, selected = {}) => {
      await add({ id: 'a', key: 'k', ...leftOut }, { id: 'b', key: 'k', ...selected });

      expect(await warningsOf({ ids: ['b'] })).toEqual([]);
    });

    test('is not logged if the limit stops before the letter that would overtake', async () => {
      await add({ id: 'a', key: 'k' }, { id: 'b', key: 'k', name: 'other' }, { id: 'c', key: 'k' });

      expect(await warningsOf({ names: ['order.paid'] }, { limit: 1 })).toEqual([]);
      expect(await warningsOf({ names: ['order.paid'] }, { limit: 1 })).toEqual([warning(1)]);
    });

    test('counts no replay that fails again during the call, of this call or an earlier one', async () => {
      await add({ id: 'a', key: 'k', name: 'other', state: 'queued' }, { id: 'b', key: 'k' }, { id: 'c', key: 'k' });
      const order = await adapterOf(on.orm.em, on.clock).stores.inbox.replayOrder({ names: ['order.paid'] });

      await order.add({ consumer: 'billing', ids: ['b', 'c'] });
      await execute(`update durable_inbox_content set state = 'stored', due_at = null`);
      await execute(`update durable_inbox_message set finished_at = 999000000 where message_id = 'a'`);

      expect(await order.overtaken()).toMatchObject([{ stored: 0, unstored: 0 }]);
    });
  });

  describe('overdue replays', () => {
    const stuck = async () => (await on.jobs.admin.overview()).problems.filter(({ code }) => code === 'messages_stuck');

    test('are counted for each consumer, and a started one only once', async () => {
      await add(
        { id: 'a', state: 'queued' },
        { id: 'a', state: 'queued', consumer: 'shipping' },
        { id: 'stored', consumer: 'mail' },
        { id: 'started', state: 'queued', receipt: 'failed', at: null },
      );
      const anHourAgo = on.clock.now() - 3_600_000_000;
      await execute(`update durable_inbox_message set next_attempt_at = ? where finished_at is null`, [anHourAgo]);

      expect(await stuck()).toMatchObject([{ consumers: ['billing', 'shipping'], count: 3 }]);
    });

    describe('beside other replays', () => {
      /** Leaves a replay as its consumer does. */
      async function addReplay(id: string, state: 'claimed' | 'succeeded', consumer = 'billing') {
        const now = on.clock.now();
        const receipt = { receipt: 'processed', state: null, at: now / 1e6 } as const;
        await add({
          id,
          consumer,
          ...(state === 'claimed' ? { receipt: 'failed', state: 'running', at: null } : receipt),
        });
        await execute(`update durable_inbox_message set failure_count = 0 where message_id = ?`, [id]);
        await execute(`update durable_inbox_content set due_at = ? where message_id = ?`, [now + 60_000_000, id]);
      }

      test.each([true, false])('are spared until `maxMessageLag` after a success (claim: %p)', async isClaimed => {
        await add({ id: 'waiting', state: 'queued' });
        await addReplay('done', 'succeeded');
        if (isClaimed) await addReplay('next', 'claimed');
        expect(await stuck()).toEqual([]);

        on.clock.advance(301_000);
        expect(await stuck()).toMatchObject([{ count: 1 }]);
      });

      test("aren't spared by a claim, a discard, a live message or another consumer's success", async () => {
        const processed = { receipt: 'processed', state: null, at: on.clock.now() / 1e6 } as const;
        await add({ id: 'waiting', state: 'queued' }, { id: 'retried', ...processed }, { id: 'live', ...processed });
        await execute(
          `update durable_inbox_message set failure_count = 0, last_error = null where message_id = 'live'`,
        );
        await addReplay('hanging', 'claimed');
        await addReplay('discarded', 'claimed');
        await on.jobs.inbox.discard({ ids: ['discarded'] }, { limit: 1 });
        await addReplay('other', 'succeeded', 'shipping');

        expect(await stuck()).toMatchObject([{ consumers: ['billing'], count: 1 }]);
      });

      test("are counted for a source without a consumer, behind another source's backlog", async () => {
        await add(...Array.from({ length: 150 }, (_, n) => ({ id: `m${n}`, state: 'queued' as const })));
        await add({ id: 'orphan', state: 'queued' });
        await execute(`update durable_inbox_content set source = 'retired', due_at = 2 where message_id = 'orphan'`);
        await addReplay('done', 'succeeded');
        await addReplay('next', 'claimed');

        expect(await stuck()).toMatchObject([{ count: 1 }]);
      });
    });

    test('leave out the rows without a consumer', async () => {
      await add({ id: 'a' }, { id: 'announcement', consumer: '', state: 'queued' });

      expect(await stuck()).toEqual([]);
    });

    test('need no content table', async () => {
      await add({ id: 'a', state: null });
      await execute('alter table durable_inbox_content rename to absent');

      expect(await stuck().finally(() => execute('alter table absent rename to durable_inbox_content'))).toEqual([]);
    });
  });
});
