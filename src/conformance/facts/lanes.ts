import { assert } from '../assert.ts';
import { aJobIn, settled, startOf, submitted } from '../arrange.ts';
import { aClaim, buildReport, keyOf, rescheduled } from '../builders.ts';
import { fact, group, type FactContext } from '../fact.ts';

const minute = 60_000;

export const lanes = group('Lanes, where a store lists them', [
  fact('a lane has the due and the scheduled jobs of a definition in a queue, of all priorities', async on => {
    const at = (minutes: number) => new Date(on.clock.date().getTime() + minutes * minute);
    await submitted(on, { queue: 'a', priority: 1, notBefore: at(-1) });
    await submitted(on, { queue: 'a', priority: 2, notBefore: at(0) });
    await submitted(on, { queue: 'a', priority: 2, notBefore: at(1) });
    await submitted(on, { queue: 'a', definition: buildReport, notBefore: at(3) });
    await submitted(on, { queue: 'b', priority: -1, notBefore: at(2), scope: 'another' });
    const mail = { name: 'mail.send', version: '1', hasMoreDue: false, hasMoreScheduled: false };

    await isListed(on, [
      { ...mail, queue: 'a', due: 2, scheduled: 1, firstDueAt: at(-1) },
      { ...mail, queue: 'a', name: 'report.build', version: '2', due: 0, scheduled: 1, firstDueAt: at(3) },
      { ...mail, queue: 'b', due: 0, scheduled: 1, firstDueAt: at(2) },
    ]);
  }),

  fact('a lane has only queued jobs, also those that wait for a retry', async on => {
    for (const state of ['awaiting', 'running', 'failed', 'succeeded', 'cancelled'] as const) {
      await aJobIn(on, state, { queue: state });
    }
    const dueAt = on.clock.now() + minute * 1000;
    await settled(on, rescheduled(await startOf(on, await submitted(on, { queue: 'again' })), dueAt));

    const list = await on.store.lanes();

    const waiting = list.lanes.filter(({ queue }) => queue !== 'default');
    assert.deepEqual(
      waiting.map(({ queue, due, scheduled, firstDueAt }) => [queue, due, scheduled, firstDueAt.getTime()]),
      [['again', 0, 1, dueAt / 1000]],
    );
  }),

  fact('as many jobs are counted before a job as a claim starts before it', async on => {
    const at = (minutes: number) => new Date(on.clock.date().getTime() + minutes * minute);
    const inOrder = [
      await submitted(on, { priority: 2 }),
      await submitted(on, { priority: 2, queue: 'a' }),
      await submitted(on, { priority: 1, notBefore: at(-2), queue: 'b' }),
      await submitted(on, { priority: 1, notBefore: at(-1) }),
      await submitted(on, { priority: 1, notBefore: at(-1), queue: 'a' }),
      await submitted(on, { priority: 1 }),
      await submitted(on, { priority: -5, notBefore: at(-9) }),
    ];
    await submitted(on, { priority: 3, notBefore: at(1) });
    await submitted(on, { priority: 3, definition: buildReport });
    on.clock.advance(1000);
    const isMail = ({ name }: { readonly name: string }) => name === 'mail.send';

    const counts = [];
    for (const job of inOrder) {
      counts.push(await on.store.countBefore(keyOf(job), isMail, 4));
    }

    assert.deepEqual(
      counts,
      inOrder.map((_, index) => ({ count: Math.min(index, 4), isMore: index > 4 })),
    );
    const { attempts } = await on.store.claim(aClaim());
    assert.deepEqual(attempts.map(keyOf), inOrder.map(keyOf));
    assert.deepEqual(await on.store.countBefore(keyOf(inOrder[6]!), isMail, 4), { count: 0, isMore: false });
  }),

  fact('parents that have not succeeded are named, with their states', async on => {
    const parents = [
      await submitted(on, { id: 'b' }),
      await submitted(on, { id: 'a' }),
      await aJobIn(on, 'succeeded', { id: 'done' }),
      await aJobIn(on, 'interrupted', { id: 'c' }),
    ];
    const child = await submitted(on, { after: parents });

    const awaited = await on.store.awaitedParents(child);

    assert.deepEqual(awaited, [
      { id: 'a', state: 'queued' },
      { id: 'b', state: 'queued' },
      { id: 'c', state: 'interrupted' },
    ]);
    assert.deepEqual(await on.store.awaitedParents(parents[0]!), []);
  }),
]);

async function isListed({ store }: FactContext, lanes: readonly object[]): Promise<void> {
  const list = await store.lanes();
  assert.deepEqual(list, { lanes, isMore: false });
}
