import { describe, expect, test } from '@jest/globals';
import { isUnclaimed } from '../../src/admin/operator/queries/incident.ts';
import { PermanentError, SnoozeError, type InboxFilter } from '../../src/index.ts';
import { inboxAccess, type InboxAccess } from '../../src/unit-of-work/broker-call.ts';
import { adapterOf } from '../support/adapter.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { useDeadLetters } from './support/dead-letters.ts';

const all = { limit: 'all' } as const;

forEachDriver(driver => {
  const on = useJobs(driver);
  const { add, stored, execute } = useDeadLetters(on);
  const summary = async () => (await on.jobs.inbox.summarize())!;
  const store = () => {
    const inbox = Reflect.get(on.jobs.unitOfWork, inboxAccess) as InboxAccess;
    return inbox.deadLettersOf('billing', { addresses: ['shop/billing'] });
  };
  const handle = (id: string, error?: Error) => {
    const message = { id, name: 'order.paid', version: '1', content: `content of ${id}` };
    return on.jobs.unitOfWork.consume(message, 'billing', () => (error ? Promise.reject(error) : Promise.resolve()));
  };
  /** Requests and claims replays, as their consumer does. */
  const start = async (...ids: string[]) => {
    await on.jobs.inbox.replayAll({ ids }, { ...all, outOfOrder: true });
    const owner = store();
    await owner.claim(ids);
    return owner;
  };
  /** SQLite has one writer, so no test can hold a handler's transaction open beside a discard. */
  const lease = (id: string, ms: number) =>
    execute(
      `update durable_inbox_message set state = 'processing', token = 't', lease_until = ? where message_id = ?`,
      [on.clock.now() + ms * 1000, id],
    );

  describe('the summary', () => {
    test('follows replays from their request to their end', async () => {
      await add(...['queued', 'claimed', 'running', 'failing', 'snoozing', 'done', 'dead', 'left'].map(id => ({ id })));
      await on.jobs.inbox.replay('queued', 'billing');
      const owner = await start('claimed', 'running', 'failing', 'snoozing', 'done', 'dead');
      await lease('running', 30_000);
      await handle('failing', new Error('timeout'));
      await handle('snoozing', new SnoozeError('1h'));
      await owner.requeue(['snoozing'], 3_600_000);
      await handle('done');
      await handle('dead', new PermanentError('still no tariff'));
      await owner.abandon('dead', { freesKey: true, isFirst: false });

      expect(await summary()).toEqual({
        deadLetters: { count: 3, isMore: false },
        failing: { count: 1, isMore: false },
        waitingForDelivery: { count: 0, isMore: false },
        replays: [
          {
            consumer: 'billing',
            source: 'shop/billing',
            queued: 1,
            running: 2,
            retrying: 2,
            isMore: false,
            idleSince: null,
          },
        ],
      });
    });

    test('marks a dead letter whose replay has failed, until the next request', async () => {
      await add({ id: 'a' }, { id: 'never replayed' });
      const owner = await start('a');
      await handle('a', new PermanentError('still no tariff'));
      await owner.abandon('a', { freesKey: true, isFirst: false });
      const marks = async () => ({
        listed: (await on.jobs.inbox.list()).messages.map(({ stored }) => stored!.hasFailedAgain),
        grouped: (await on.jobs.inbox.groups()).groups.map(({ failedAgain }) => failedAgain),
      });

      expect(await marks()).toEqual({ listed: [true, undefined], grouped: [1, 0] });
      expect(await on.jobs.inbox.replayAll({ ids: ['a'] }, all)).toEqual({ matched: 1, affected: 1 });
      expect(await marks()).toEqual({ listed: [undefined, undefined], grouped: [0, 0] });
    });

    test('finds the source whose replays nobody claims, and ignores announcements', async () => {
      await add({ id: 'a' }, { id: 'retired' });
      await execute(`update durable_inbox_content set source = 'old' where message_id = 'retired'`);
      await on.jobs.inbox.replay('retired', 'billing');
      await on.jobs.inbox.replay('a', 'billing');
      const unclaimed = async () => {
        const now = new Date(on.clock.now() / 1000);
        return (await summary()).replays.filter(progress => isUnclaimed(progress, now)).map(({ source }) => source);
      };

      expect(await unclaimed()).toEqual([]);
      on.clock.advance(31_000);
      await store().claim(['a']);
      await execute(`insert into durable_inbox_content (message_id, consumer, source, ordered, ordinal, state, document, due_at)
        values ('announcement', '', 'billing', false, 0, 'running', '', 0)`);
      expect(await unclaimed()).toEqual(['old']);
    });

    test('counts an unstored message whose replay waits for a delivery', async () => {
      await add({ id: 'a', state: null });
      await on.jobs.inbox.replay('a', 'billing');

      expect(await summary()).toMatchObject({
        deadLetters: { count: 0 },
        waitingForDelivery: { count: 1 },
        replays: [],
      });
    });

    test('counts one that had reached its delivery limit without an error', async () => {
      await add({ id: 'a', state: null, receipt: 'failed' });
      await execute('update durable_inbox_message set last_error = null');
      await on.jobs.inbox.replay('a', 'billing');

      expect((await summary()).waitingForDelivery).toEqual({ count: 1, isMore: false });
    });

    test('stops at 10,000, and still finds the running replay', async () => {
      await add(...Array.from({ length: 10_050 }, (_, n) => ({ id: `m${n}`, state: 'queued' as const })));
      await store().claim(['m0']);

      expect(await summary()).toMatchObject({
        deadLetters: { count: 10_000, isMore: true },
        failing: { count: 0, isMore: true },
        replays: [{ queued: 9999, running: 1, isMore: true }],
      });
    }, 60_000);
  });

  describe('inbox.discard()', () => {
    test.each<InboxFilter>([{}, { consumers: ['billing'], names: ['order.paid'] }, { keys: ['k'] }])(
      'with %j leaves and counts a replay that waits for its retry, which then takes effect',
      async filter => {
        await add({ id: 'a', key: 'k' }, { id: 'b', key: 'k', state: 'queued' });
        await start('a');
        await handle('a', new SnoozeError('5s'));
        const answer = { matched: 2, affected: 1, running: 1 };

        expect(await on.jobs.inbox.discard(filter, { ...all, preview: true })).toEqual(answer);
        expect(await on.jobs.inbox.discard(filter, all)).toEqual(answer);
        on.clock.advance(5000);
        expect(await stored()).toEqual(['a']);
        expect(await handle('a')).toMatchObject({ outcome: 'processed' });
      },
    );

    test('with `ids` erases a replay that waits for its retry, which then has no effect', async () => {
      const filter = { ids: ['a', 'b'] };
      await add({ id: 'a', key: 'k' }, { id: 'b', key: 'k', state: 'queued' });
      await start('a');
      await handle('a', new SnoozeError('5s'));

      expect(await on.jobs.inbox.discard(filter, { ...all, preview: true })).toEqual({ matched: 2, affected: 2 });
      expect(await on.jobs.inbox.discard(filter, all)).toEqual({ matched: 2, affected: 2 });
      on.clock.advance(5000);
      expect(await stored()).toEqual([]);
      expect(await handle('a')).toMatchObject({ outcome: 'already_processed' });
    });

    test('leaves and counts a running replay, until its lease has expired', async () => {
      await add({ id: 'a' }, { id: 'b' });
      await start('a');
      await lease('a', 1000);

      expect(await on.jobs.inbox.discard({}, { ...all, preview: true })).toEqual({
        matched: 2,
        affected: 1,
        running: 1,
      });
      expect(await on.jobs.inbox.discard({}, all)).toEqual({ matched: 2, affected: 1, running: 1 });
      expect(await on.jobs.inbox.discard({ ids: ['a'] }, all)).toEqual({ matched: 1, affected: 0, running: 1 });
      expect(await stored()).toEqual(['a']);
      on.clock.advance(1000);
      expect(await on.jobs.inbox.discard({ ids: ['a'] }, all)).toEqual({ matched: 1, affected: 1 });
    });

    test("leaves the started replay of an unreadable delivery, because it can't close the message's own receipt", async () => {
      await add({ id: 'unreadable:1', name: 'unreadable' }, { id: 'b' });
      const owner = await start('unreadable:1');
      await owner.requeue(['unreadable:1'], 60_000);

      expect(await on.jobs.inbox.discard({}, all)).toEqual({ matched: 2, affected: 1, running: 1 });
    });

    test('erases an unstored message that waits for a delivery, but only by its id', async () => {
      await add({ id: 'a', state: null });
      await handle('live', new SnoozeError('1h'));
      await on.jobs.inbox.replay('a', 'billing');

      expect(await on.jobs.inbox.discard({ consumers: ['billing'] }, all)).toEqual({ matched: 0, affected: 0 });
      expect(await on.jobs.inbox.discard({ ids: ['a', 'live'] }, all)).toEqual({ matched: 1, affected: 1 });
      expect(await handle('a')).toMatchObject({ outcome: 'already_processed' });
    });

    test('counts an unstored replay that has failed since its redelivery, and leaves it to its broker', async () => {
      await add({ id: 'a', state: null }, { id: 'b', state: null });
      await on.jobs.inbox.replay('a', 'billing');
      await handle('a', new Error('bank down'));
      const answer = { matched: 2, affected: 1, running: 1 };

      expect(await on.jobs.inbox.discard({ ids: ['a', 'b'] }, { ...all, preview: true })).toEqual(answer);
      expect(await on.jobs.inbox.discard({ ids: ['a', 'b'] }, all)).toEqual(answer);
    });

    test('leaves live messages that are failing, and the started replays that its filter excludes', async () => {
      await add({ id: 'a', key: 'k', received: 5_000_000 }, { id: 'live', state: null, receipt: 'failed', at: null });
      await start('a');
      const excluding: InboxFilter[] = [
        ...[{ keys: ['other'] }, { ids: ['a'], keys: ['other'] }, { names: ['order.placed'] }],
        ...[{ consumers: ['mail'] }, { before: new Date(5000) }],
      ];

      for (const filter of excluding) {
        expect([filter, await on.jobs.inbox.discard(filter, all)]).toEqual([filter, { matched: 0, affected: 0 }]);
      }
    });

    test.each(['group', 'since', 'before'] as const)(
      'with `%s` erases no started replay, and counts those that may match',
      async condition => {
        await add({ id: 'retried', error: 'Error: bug' }, { id: 'dead', error: 'Error: bank down' });
        await start('retried');
        await handle('retried', new Error('bank down'));
        const [group] = (await on.jobs.inbox.groups()).groups;
        const filter = { [condition]: { group: group!.id, since: new Date(1000), before: new Date(9000) }[condition] };

        expect(await on.jobs.inbox.discard(filter, all)).toEqual({ matched: 2, affected: 1, running: 1 });
        expect(await stored()).toEqual(['retried']);
      },
    );

    test("doesn't count the replay of another group while that has its own error", async () => {
      await add({ id: 'snoozing', error: 'Error: bug' }, { id: 'dead', error: 'Error: bank down' });
      await start('snoozing');
      await handle('snoozing', new SnoozeError('1h'));
      const [group] = (await on.jobs.inbox.groups()).groups;

      expect(await on.jobs.inbox.discard({ group: group!.id }, all)).toEqual({ matched: 1, affected: 1 });
    });

    test('counts a replay that stops running during the call, if its limit ends it first', async () => {
      await add({ id: 'dead' }, { id: 'a' }, { id: 'b' });
      await start('a', 'b');
      await lease('b', 1000);

      const answer = await on.jobs.inbox.discard(
        { ids: ['dead', 'a', 'b'] },
        { limit: 2, onProgress: () => on.clock.advance(1000) },
      );

      expect(answer).toEqual({ matched: 3, affected: 2, running: 1 });
    });

    test('leaves a replay whose handler starts between the read and the write', async () => {
      await add({ id: 'a' });
      await start('a');
      const selection = await adapterOf(on.orm.em, on.clock).stores.inbox.select({ ids: ['a'] }, 'discard');

      for await (const batch of selection.batches(() => 250)) {
        await lease('a', 1000);
        expect([batch.ids, await selection.change(batch, {})]).toEqual([['a'], []]);
      }

      expect.assertions(1);
    });

    test('counts a replay that fails again just after the last batch', async () => {
      await add({ id: 'a' });
      const owner = await start('a');
      await lease('a', 1000);
      const selection = await adapterOf(on.orm.em, on.clock).stores.inbox.select({}, 'discard');
      for await (const batch of selection.batches(() => 250)) await selection.change(batch, {});

      on.clock.advance(1000);
      await handle('a', new PermanentError('still no tariff'));
      await owner.abandon('a', { freesKey: true, isFirst: false });

      expect([await stored(), await selection.countLeft!()]).toEqual([['a'], 1]);
    });

    test.each<[InboxFilter, string[]]>([
      [{ ids: ['starts', 'fails', 'new'] }, []],
      [{}, ['fails', 'starts']],
    ])(
      'with %j leaves %j of the replays that start or fail during the call, and new dead letters',
      async (filter, left) => {
        await add({ id: 'starts', state: 'queued' }, { id: 'fails', state: 'queued' });
        const selection = await adapterOf(on.orm.em, on.clock).stores.inbox.select(filter, 'discard');

        const owner = store();
        await owner.claim(['starts', 'fails']);
        await handle('fails', new PermanentError('still no tariff'));
        await owner.abandon('fails', { freesKey: true, isFirst: false });
        await add({ id: 'new', at: on.clock.now() / 1e6 });
        for await (const batch of selection.batches(() => 250)) await selection.change(batch, {});

        expect([await stored(), await selection.countLeft!()]).toEqual([[...left, 'new'].sort(), left.length]);
      },
    );
  });
});
