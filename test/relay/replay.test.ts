import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { PermanentError } from '../../src/index.ts';
import { dropOrm, forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { aMessage, ids, World } from './world.ts';

forEachDriver(driver => {
  let world: World;
  beforeAll(async () => void (world = await World.open(driver)));
  beforeEach(async () => void (world = await world.refreshed()));
  afterEach(() => world.stop());
  afterAll(() => dropOrm(world.orm));

  const deliver = async (id: string, consumer: string, isAccepted: boolean) => {
    const consumed = await world.jobs.unitOfWork.consume(aMessage({ id }), consumer, async () => {
      if (!isAccepted) throw new PermanentError(`no ${id}`);
    });
    return consumed.outcome;
  };

  test('dead-lettered messages are listed page by page, newest first', async () => {
    for (const { id } of ids(3)) {
      world.clock.advance(1000);
      await deliver(id, id === 'm-2' ? 'shipping' : 'billing', false);
    }
    await deliver('fine', 'billing', true);

    const first = await world.jobs.inbox.list({}, { limit: 2 });
    const second = await world.jobs.inbox.list({}, { limit: 2, cursor: first.next! });
    expect([...first.messages, ...second.messages].map(({ id }) => id)).toEqual(['m-3', 'm-2', 'm-1']);
    expect(second.next).toBeNull();
    expect(first.messages[0]).toMatchObject({
      consumer: 'billing',
      name: 'order.placed',
      failureCount: 1,
      lastError: expect.stringContaining('no m-3'),
      deadLetteredAt: new Date(world.clock.now() / 1000),
    });
    expect((await world.jobs.inbox.list({ consumers: ['shipping'] })).messages.map(({ id }) => id)).toEqual(['m-2']);
  });

  test('a replayed message is handled when it is delivered again', async () => {
    await deliver('m-1', 'billing', false);
    expect(await deliver('m-1', 'billing', true)).toBe('dead_lettered');

    expect(await world.jobs.inbox.replay('m-1', 'billing', { actor: 'ann' })).toBe('waits_for_delivery');
    expect(world.log.of('message_replayed')).toMatchObject([{ messageId: 'm-1', consumer: 'billing', actor: 'ann' }]);
    expect(await deliver('m-1', 'billing', true)).toBe('processed');

    expect(await world.jobs.inbox.replay('m-1', 'billing')).toBe('not_dead_lettered');
    expect(await world.jobs.inbox.replay('m-1', 'shipping')).toBe('not_found');
  });

  test('a message that this database has sent is sent again, but none that only has the same id', async () => {
    await world.add(ids(2));
    await world.add([{ id: 'other', content: 'of another application' }]);
    await world.relay().start();
    // Only a message whose outcome is stored can be resent.
    await until(async () => (await world.jobs.outbox.counts()).pending === 0);
    for (const id of ['m-1', 'other']) await deliver(id, 'billing', false);

    expect(await world.jobs.inbox.replay('other', 'billing')).toBe('waits_for_delivery');
    expect(await world.jobs.inbox.replay('m-1', 'billing')).toBe('resent');
    await until(() => world.receiver.ids.length === 4);
    expect(world.receiver.ids.at(-1)).toBe('m-1');
  });

  test('nothing is replayed inside a transaction', async () => {
    await expect(world.orm.em.transactional(() => world.jobs.inbox.replay('m-1', 'billing'))).rejects.toMatchObject({
      code: 'AMBIENT_TRANSACTION',
    });
  });
});
