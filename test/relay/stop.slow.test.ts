import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { dropOrm, forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { ids, World } from './world.ts';

forEachDriver(driver => {
  let world: World;
  beforeAll(async () => void (world = await World.open(driver)));
  beforeEach(async () => void (world = await world.refreshed()));
  afterAll(() => dropOrm(world.orm));

  test('a stop waits for the current call, writes its outcomes, and closes the transport', async () => {
    let end = () => {};
    const called = new Promise<void>(resolve => {
      const publish = () => {
        resolve();
        return new Promise<void>(taken => (end = taken));
      };
      void world
        .add(ids(3))
        .then(() => world.relay({ transport: { publish, close: () => world.receiver.close() } }).start());
    });
    await called;
    const stopped = world.stop();
    end();
    await stopped;

    const { messages } = await world.jobs.outbox.list({ states: ['sent'] });
    expect(messages).toHaveLength(3);
    expect(world.receiver.closed).toBe(1);
  });

  test('a stop completes even if a transaction that awaits it holds the only connection', async () => {
    const relay = world.relay({ timeout: 10 });
    await relay.start();
    await world.orm.em.fork().transactional(async em => {
      await em.execute('select 1');
      await relay.stop();
    });
    expect(world.log.of('stop_incomplete')).toHaveLength(driver === 'sqlite' ? 1 : 0);

    await world.add(ids(1));
    await relay.start();
    await until(() => world.receiver.ids.length === 1);
    await relay.stop();
  });

  test('closing the ORM first stops the relay, and logs that', async () => {
    const closing = await World.open(driver);
    await closing.add(ids(1));
    await closing.relay().start();
    await until(() => closing.receiver.ids.length === 1);
    await dropOrm(closing.orm);

    expect(closing.log.of('closed_before_stop')).toHaveLength(1);
    expect(closing.receiver.closed).toBe(1);
    await expect(closing.relay().start()).rejects.toThrow(/closed/);
  });
});
