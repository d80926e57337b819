import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { InboxMessage } from '../../src/entities/index.ts';
import { dropOrm, forEachDriver } from '../support/orm.ts';
import { aMessage, createUnitOfWork, createWorld, inMs, refresh, type World } from './world.ts';

const day = 86_400_000;

forEachDriver(driver => {
  let world: World;
  const consume = (id: string, work: () => Promise<void> = async () => {}) =>
    world.unitOfWork.consume(aMessage({ id }), 'billing', work);

  beforeAll(async () => {
    world = await createWorld(driver, { uow: { maxFailures: 0 } });
  });

  beforeEach(async () => {
    world = await refresh(world, { maxFailures: 0 });
  });

  afterAll(() => dropOrm(world.orm));

  test('deletes only receipts that were processed long enough ago', async () => {
    const fails = () => Promise.reject(new Error('no'));
    await consume('old');
    await consume('old-and-dead', fails);
    await leaveUnfinished();
    world.time.advance(30 * day);
    await consume('new');
    world.time.advance(1);

    expect(await world.unitOfWork.prune({ olderThan: '30d', consumers: ['billing'] })).toBe(1);

    expect(await inboxIds()).toEqual(['new', 'old-and-dead', 'unfinished']);
    expect(await world.unitOfWork.prune({ olderThan: '30d', consumers: ['billing'] })).toBe(0);
  });

  test('a message whose receipt was deleted is handled again', async () => {
    await consume('m');
    world.time.advance(1);
    await world.unitOfWork.prune({ olderThan: 0, consumers: ['billing'] });

    expect(await consume('m')).toMatchObject({ outcome: 'processed' });
  });

  test('deletes thousands of receipts, even with concurrent pruners', async () => {
    await fill(2500);
    const other = createUnitOfWork(world.orm, {}, world.time);

    const deleted = await Promise.all(
      [world, other, world].map(({ unitOfWork }) => unitOfWork.prune({ olderThan: '1d', consumers: ['billing'] })),
    );

    expect(deleted.reduce((sum, count) => sum + count)).toBe(2500);
    expect(await inboxIds()).toEqual([]);
  });

  test("other consumers' receipts stay and still deduplicate", async () => {
    const consumeAs = (consumer: string) => world.unitOfWork.consume(aMessage({ id: 'm' }), consumer, async () => {});
    for (const consumer of ['billing', 'mail', 'Mail', "it's"]) await consumeAs(consumer);
    await world.unitOfWork.consume(aMessage({ id: 'dead' }), 'mail', () => Promise.reject(new Error('no')));
    world.time.advance(day);
    await world.unitOfWork.consume(aMessage({ id: 'new' }), 'mail', async () => {});
    world.time.advance(day);

    expect(await world.unitOfWork.prune({ olderThan: '1d', consumers: ['mail', "it's"] })).toBe(2);

    expect(await inboxIds()).toEqual(['dead', 'm', 'm', 'new']);
    expect(await consumeAs('billing')).toMatchObject({ outcome: 'already_processed' });
    expect(await consumeAs('Mail')).toMatchObject({ outcome: 'already_processed' });
  });

  test('it continues past batches without any of their receipts, and past equal times', async () => {
    await fill(
      4500,
      n => (n < 10 || n >= 2500 ? 'mail' : 'billing'),
      n => Math.floor(n / 700),
    );

    expect(await world.unitOfWork.prune({ olderThan: '1d', consumers: ['mail'] })).toBe(2010);
    expect(await inboxIds()).toHaveLength(2490);
  });

  test.each([
    [undefined],
    [null],
    ['mail'],
    [[]],
    [['']],
    [[1]],
    [['a\0']],
    [Array.from({ length: 1001 }, () => 'mail')],
  ])('invalid `consumers` delete nothing (%#)', async consumers => {
    await fill(1);

    await expect(world.unitOfWork.prune({ olderThan: 0, consumers } as never)).rejects.toMatchObject({
      code: 'INVALID_OPTION',
      option: 'consumers',
    });
    expect(await inboxIds()).toHaveLength(1);
  });

  test('without `consumers`, it deletes nothing and says what to pass', async () => {
    await fill(1);

    await expect(world.unitOfWork.prune({ olderThan: 0 } as never)).rejects.toThrow("Name this service's consumers");
    expect(await inboxIds()).toHaveLength(1);
  });

  test('is rejected inside a transaction or a unit of work', async () => {
    const prune = () => world.unitOfWork.prune({ olderThan: '1d', consumers: ['billing'] });
    const refused = { code: 'AMBIENT_TRANSACTION' };

    await expect(world.orm.em.fork().transactional(prune)).rejects.toMatchObject(refused);
    await expect(world.unitOfWork.execute(prune)).rejects.toMatchObject(refused);
  });

  /** A delivery whose process was killed. */
  async function leaveUnfinished(): Promise<void> {
    await consume('unfinished');
    await world.orm.em.fork().execute(
      `update durable_inbox_message set state = 'processing', token = 't', lease_until = ?, finished_at = null
       where message_id = 'unfinished'`,
      [inMs(world.time, 1)],
    );
  }

  async function fill(count: number, consumerOf = (_: number) => 'billing', timeOf = (n: number) => n): Promise<void> {
    const now = inMs(world.time, -2 * day);
    const rows = Array.from({ length: count }, (_, n) => {
      return `('m-${n}', '${consumerOf(n)}', 'order.paid', '1', '', 'processed', 0, ${now}, ${now + timeOf(n)})`;
    });
    await world.orm.em.fork().execute(
      `insert into durable_inbox_message
         (message_id, consumer, name, version, content_hash, state, failure_count, received_at, finished_at)
       values ${rows.join(', ')}`,
    );
  }

  async function inboxIds(): Promise<string[]> {
    const messages = await world.orm.em.fork().find(InboxMessage, {}, { orderBy: { messageId: 'asc' } });
    return messages.map(({ messageId }) => messageId);
  }
});
