import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import type { OutboxFilter } from '../../src/index.ts';
import { adapterOf } from '../support/adapter.ts';
import { dropOrm, forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { ids, World } from './world.ts';

forEachDriver(driver => {
  let world: World;
  beforeAll(async () => void (world = await World.open(driver)));
  beforeEach(async () => void (world = await world.refreshed()));
  afterAll(() => dropOrm(world.orm));

  const sent: OutboxFilter = { states: ['sent'], createdFrom: new Date(0) };
  const all = { limit: 'all' } as const;

  /** Does what a relay does until nothing is due, and returns the messages in the order of their sending. */
  async function sendAll() {
    const store = adapterOf(world.orm.em, world.clock).makeOutbox();
    const taken = [];
    for (const isOrdered of [false, true]) {
      for (;;) {
        const { token, messages } = await store.claim({ isOrdered, limit: 1000, leaseMs: 60_000 });
        if (messages.length === 0) break;
        await store.settle(
          token,
          messages.map(({ id }) => ({ id, state: 'sent', receipt: 'ack' })),
        );
        taken.push(...messages);
      }
    }

    return taken;
  }

  test('sent messages are resent only on request, and only those that match', async () => {
    await world.add([{ id: 'old' }]);
    world.clock.advance(60_000);
    await world.add([{ id: 'new' }, { id: 'other', name: 'order.paid' }]);
    await sendAll();
    await world.add([{ id: 'stopped' }]);
    await world.orm.em.fork().execute(`update durable_outbox_message set state = 'review' where id = 'stopped'`);
    const filter = { ...sent, names: ['order.placed'], createdFrom: (await world.message('new')).createdAt };

    expect(await world.jobs.outbox.resend(filter, { ...all, actor: 'ann' })).toEqual({ matched: 1, affected: 1 });

    expect(await world.message('new')).toMatchObject({ receipt: null, finishedAt: null, changedBy: 'ann' });
    expect((await sendAll()).map(({ id }) => id)).toEqual(['new']);
    expect((await world.jobs.admin.audit({ targets: ['new'] })).entries).toMatchObject([
      { action: 'resend_message', actor: 'ann' },
    ]);
    for (const unsent of [{}, { states: ['review'] as const }]) {
      expect(await world.jobs.outbox.resend(unsent, { limit: 9, preview: true })).toEqual({ matched: 1, affected: 1 });
    }
  });

  test('a message with a deadline is counted and stays sent, and a preview changes nothing', async () => {
    await world.add([{ id: 'plain' }]);
    await world.add([{ id: 'urgent' }], { sendBefore: new Date('2100-01-01') });
    await sendAll();

    expect(await world.jobs.outbox.resend(sent, { ...all, preview: true })).toEqual({ matched: 2, affected: 1 });
    expect(await sendAll()).toEqual([]);
    expect(await world.jobs.outbox.resend(sent, all)).toEqual({ matched: 2, affected: 1 });
    expect((await sendAll()).map(({ id }) => id)).toEqual(['plain']);
  });

  test('beside a relay, the call ends, and each message is resent once and in the order of its key', async () => {
    // Neither the ids nor the times of sending are in the order of creation.
    const messages = ids(600).reverse();
    for (let key = 0; key < 60; key++) await world.add(messages.splice(0, 10), { key: `key-${key}` });
    const first = await sendAll();
    await world.orm.em.fork().execute('update durable_outbox_message set finished_at = 9000000000000000 - created_at');

    await world.relay().start();
    const answer = await world.jobs.outbox.resend(sent, all);
    await until(async () => (await world.jobs.outbox.counts()).pending === 0);

    expect(answer).toEqual({ matched: 600, affected: 600 });
    const byKey = (list: ReadonlyArray<{ id: string; key: string | null }>) =>
      list.toSorted((a, b) => a.key!.localeCompare(b.key!)).map(({ id }) => id);
    expect(byKey(world.receiver.taken)).toEqual(byKey(first));
  });

  test('the oldest messages are resent first, so a call that stops early has skipped none of a key', async () => {
    await world.add(ids(300), { key: 'a' });
    await world.orm.em
      .fork()
      .execute(`update durable_outbox_message set state = 'sent', finished_at = 1, created_at = 9000000000000000 - created_at`); // prettier-ignore
    const onProgress = () => {
      throw new Error('stop');
    };

    await expect(world.jobs.outbox.resend(sent, { ...all, onProgress })).rejects.toThrow('stop');

    const { messages } = await world.jobs.outbox.list({ states: ['sent'] }, { limit: 200 });
    expect(messages.map(({ id }) => ({ id }))).toEqual(ids(50));
  });

  test.each<[OutboxFilter, number | 'all', string]>([
    [{ states: ['sent'] }, 'all', 'createdFrom'],
    [{ states: ['sent'], ids: ['m-1'] }, 'all', 'createdFrom'],
    [{ ...sent, states: ['sent', 'review'] }, 'all', 'states'],
    [{ ...sent, states: ['pending'] }, 'all', 'states'],
    [{ ...sent, states: [] }, 'all', 'states'],
    [sent, 1000, 'limit'],
  ])('%j with the limit %p is rejected', async (filter, limit, option) => {
    await expect(world.jobs.outbox.resend(filter, { limit })).rejects.toMatchObject({ code: 'INVALID_OPTION', option });
  });
});
