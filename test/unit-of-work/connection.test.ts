import { afterEach, expect, test } from '@jest/globals';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { dbNameOf, drivers, dropOrm, forEachDriver, openOrm } from '../support/orm.ts';
import {
  aMessage,
  createWorld,
  entities,
  gate,
  nothingStored,
  Payment,
  receiptOf,
  stored,
  type World,
} from './world.ts';

let world: World;

afterEach(() => dropOrm(world.orm));

const uncalled = () => Promise.reject(new Error('called'));
const onlyOne = { pool: { min: 0, max: 1 } };

forEachDriver(driver => {
  test('while a bare begin() holds the only connection, execute() times out without calling its callback', async () => {
    world = await createWorld(driver, onlyOne);
    const host = world.orm.em.fork();
    await host.begin();
    let isCalled = false;

    const execute = world.unitOfWork.execute(async ({ em }) => {
      isCalled = true;
      em.persist(new Payment('1'));
    });
    await world.time.untilTimer(30_000);
    world.time.advance(30_000);

    await expect(execute).rejects.toMatchObject({ code: 'CONNECTION_TIMEOUT' });
    await host.rollback();
    await world.unitOfWork.execute(async ({ em }) => void em.persist(new Payment('2')));
    expect(isCalled).toBe(false);
    expect(await stored(world)).toEqual({ ...nothingStored, payments: ['2'] });
  });

  test('a message whose unit of work got no connection is released immediately, and no failure is counted', async () => {
    const { consume, host } = await consumeWithoutConnectionForItsUnit();
    await world.time.untilTimer(30_000);

    world.time.advance(30_000);
    await host.rollback();

    await expect(consume).rejects.toMatchObject({ code: 'CONNECTION_TIMEOUT' });
    expect(await receiptOf(world)).toMatchObject({ state: 'failed', failureCount: 0, lastError: null });
    expect((await world.unitOfWork.consume(aMessage(), 'billing', async () => {})).outcome).toBe('processed');
  });

  /** The host takes the only connection as soon as the message is taken. */
  async function consumeWithoutConnectionForItsUnit() {
    const isBegun = gate();
    let begin: Promise<void> | undefined;
    world = await createWorld(driver, {
      ...onlyOne,
      onQuery: sql => {
        if (/insert into .*durable_inbox_message/.test(sql)) begin ??= host.begin().then(isBegun.resolve);
        return sql;
      },
    });
    const host = world.orm.em.fork();
    const consume = world.unitOfWork.consume(aMessage(), 'billing', uncalled);
    consume.catch(() => {});
    await isBegun.promise;

    return { consume, host };
  }

  if (driver === 'sqlite') {
    test('while a bare begin() holds the only connection, consume() times out without claiming the message', async () => {
      world = await createWorld(driver);
      const host = world.orm.em.fork();
      await host.begin();

      const consume = world.unitOfWork.consume(aMessage(), 'billing', uncalled);
      await world.time.untilTimer(30_000);
      world.time.advance(30_000);

      await expect(consume).rejects.toMatchObject({ code: 'CONNECTION_TIMEOUT' });
      await host.rollback();
      expect((await world.unitOfWork.consume(aMessage(), 'billing', async () => {})).outcome).toBe('processed');
    });

    test("recording a message's outcome is subject to the connection timeout too", async () => {
      const { consume, host } = await consumeWithoutConnectionForItsUnit();

      for (let waits = 0; waits < 2; waits++) {
        await world.time.untilTimer(30_000);
        world.time.advance(30_000);
      }

      await expect(consume).rejects.toMatchObject({ code: 'CONNECTION_TIMEOUT' });
      expect(world.logged).toMatchObject([{ event: 'message_failure_not_recorded', messageId: 'm-1' }]);
      await host.rollback();
      expect(await receiptOf(world)).toMatchObject({ failureCount: 0 });
    });
  }
});

if (drivers.includes('sqlite')) {
  test('on a SQLite file, consume() waits for another writer without blocking the event loop', async () => {
    world = await createWorld('sqlite', { file: true });
    // A statement that blocked for the application's busy timeout would outlast this test.
    await world.orm.em.execute('pragma busy_timeout = 70000');
    const other = (await openOrm('sqlite', entities, { dbName: dbNameOf(world.orm) })).em.fork();
    await other.begin();
    await other.execute('delete from payment');
    let isDone = false;

    const consume = world.unitOfWork.consume(aMessage(), 'billing', async () => {}).finally(() => (isDone = true));
    for (let turn = 0; turn < 200; turn++) await nextTurn();
    const wasDoneBefore = isDone;
    await other.commit();

    expect((await consume).outcome).toBe('processed');
    expect(wasDoneBefore).toBe(false);
  });
}
