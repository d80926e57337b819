import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { messagingProblemsOf } from '../../src/core/events/problems.ts';
import { unavailableError } from '../../src/core/messages/transport.ts';
import type { OutgoingMessage } from '../../src/index.ts';
import { dropOrm, forEachDriver, isMysql } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { ids, World } from './world.ts';

const never = () => new Promise<void>(() => {});

forEachDriver(driver => {
  let world: World;
  beforeAll(async () => void (world = await World.open(driver)));
  beforeEach(async () => void (world = await world.refreshed()));
  afterEach(() => world.stop());
  afterAll(() => dropOrm(world.orm));

  const execute = (sql: string) => world.orm.em.fork().execute(sql);
  const pending = async () => (await world.jobs.outbox.counts()).pending;
  const problems = () => messagingProblemsOf(world.jobs).current.map(({ code }) => code);

  /** Adds a trigger that refuses changes to the message `m-3`. @returns a function that drops it */
  async function refuse(change: 'update' | 'delete', condition = '1 = 1'): Promise<() => Promise<unknown>> {
    const trigger = `create trigger refuse before ${change} on durable_outbox_message for each row`;
    const isRefused = `(old.id = 'm-3' and ${condition})`;
    const head = `${trigger} when ${isRefused}`;
    if (isMysql(driver)) {
      await execute(`${trigger} if ${isRefused} then signal sqlstate '45000' set message_text = 'refused'; end if`);
      return () => execute('drop trigger refuse');
    }
    if (driver === 'sqlite') {
      await execute(`${head} begin select raise(abort, 'refused'); end`);
      return () => execute('drop trigger refuse');
    }
    await execute(`create function refuse() returns trigger language plpgsql as 'begin raise ''refused''; end'`);
    await execute(`${head} execute function refuse()`);
    return () => execute('drop function refuse cascade');
  }

  test('after a batch times out, the relay claims smaller ones and warns', async () => {
    const sizes: number[] = [];
    const publish = (messages: readonly OutgoingMessage[]) => {
      sizes.push(messages.length);
      return messages.length > 100 ? never() : world.receiver.publish(messages);
    };
    await world.add(ids(120));
    await world.relay({ transport: { publish }, timeout: 200 }).start();
    await until(async () => (await pending()) === 0);
    await world.log.until('relay_batch_reduced');

    expect(sizes.slice(0, 3)).toEqual([120, 1, 15]);
    expect(world.receiver.ids).toHaveLength(120);
    expect(world.log.of('relay_batch_reduced')).toMatchObject([{ level: 'warn' }]);
  });

  test('one message that hangs the transport fails alone, and 999 others are sent within a few timeouts', async () => {
    let timeouts = 0;
    const publish = (messages: readonly OutgoingMessage[]) => {
      if (messages.every(({ id }) => id !== 'm-77')) return world.receiver.publish(messages);
      timeouts++;
      // The lease passes as it would on a real clock, and ends the claim after four calls.
      world.clock.advance(101);
      return never();
    };
    await world.add(ids(1000));
    await world.relay({ transport: { publish }, timeout: 100, maxFailures: 1 }).start();
    await until(async () => (await pending()) === 0);

    expect(world.receiver.ids).toHaveLength(999);
    expect(await world.message('m-77')).toMatchObject({ stopCode: 'failures_exhausted' });
    expect(timeouts).toBeLessThanOrEqual(10);
  });

  test('whole batches that a transport throws for do not block later messages, and fail with their cause', async () => {
    world.receiver.answer = messages => {
      if (messages.some(({ id }) => id.startsWith('bad'))) throw new Error('forbidden');
    };
    await world.add(ids(20, 'bad'));
    world.clock.advance(1000);
    await world.add(ids(3));
    await world.relay({ batchSize: 20, maxFailures: 1 }).start();
    await until(async () => (await pending()) === 0);

    expect(world.receiver.ids).toHaveLength(3);
    expect((await world.jobs.outbox.counts()).review).toBe(20);
    expect((await world.message('bad-1')).lastError).toContain('forbidden');
  });

  test('a lasting outage is logged once, counts no failure, and is a problem until it ends or the relay stops', async () => {
    const fail = () => {
      throw Object.assign(new Error('down'), { code: 'ECONNREFUSED' });
    };
    world.receiver.answer = fail;
    await world.add(ids(1));
    await world.relay({ maxFailures: 1 }).start();
    await until(() => problems().includes('relay_failing'));
    expect(world.log.troubles).toEqual(['relay_failed']);

    world.receiver.answer = () => {};
    await world.log.until('relay_recovered');
    expect(problems()).toEqual([]);
    expect(await world.message('m-1')).toMatchObject({ state: 'sent', failureCount: 0 });

    world.receiver.answer = fail;
    await world.add(ids(1, 'later'));
    await until(() => problems().includes('relay_failing'));
    await world.stop();
    expect(problems()).toEqual([]);
  });

  test('an unavailable destination counts no failure, and stays a problem while other messages are sent', async () => {
    world.receiver.answer = messages => messages.map(({ id }) => (id === 'm-1' ? unavailableError('down') : undefined));
    await world.add(ids(2));
    await world.relay({ maxFailures: 1 }).start();
    await world.log.until('relay_failed');
    expect(problems()).toEqual([]);
    world.clock.advance(1000);
    await until(() => problems().includes('relay_failing'));

    await world.add(ids(1, 'later'));
    await until(async () => (await pending()) === 1);
    expect(problems()).toEqual(['relay_failing']);
    expect(world.receiver.calls).toEqual([['m-1', 'm-2'], ['m-1'], ['later-1']]);

    world.receiver.answer = () => {};
    world.clock.advance(1000);
    await until(async () => (await pending()) === 0);
    await world.stop();
    expect(world.log.of('relay_recovered')).toHaveLength(1);
    expect(await world.message('m-1')).toMatchObject({ state: 'sent', failureCount: 0 });
  });

  test('an unavailable destination is no longer a problem if its message does not come back to this relay', async () => {
    world.receiver.answer = messages => messages.map(() => unavailableError('down'));
    await world.add(ids(1));
    await world.relay({ timeout: 200 }).start();
    await world.log.until('relay_failed');
    world.clock.advance(1000);
    await until(() => problems().includes('relay_failing'));

    await until(() => problems().length === 0);
  });

  test('refusals among sent messages are logged with their cause, up to a limit', async () => {
    world.receiver.answer = messages => messages.map(({ id }) => (id === 'm-1' ? undefined : new Error(`no ${id}`)));
    await world.add(ids(50));
    await world.relay().start();
    await world.log.until('message_not_sent');
    await world.stop();

    expect(world.log.troubles).toEqual(Array(10).fill('message_not_sent'));
    expect(world.log.of('message_not_sent')[0]!.error).toContain('no m-');
  });

  test('outcomes are written after a database failure that outlasts the lease, and nothing is resent', async () => {
    const publish = async (messages: readonly OutgoingMessage[]) => {
      await world.receiver.publish(messages);
      if (world.receiver.calls.length === 1) {
        await execute('alter table durable_outbox_message rename to moved');
        world.clock.advance(3_600_000);
      }
    };
    await world.add(ids(3));
    await world.relay({ transport: { publish } }).start();
    await until(() => problems().includes('relay_failing'));
    await execute('alter table moved rename to durable_outbox_message');
    await until(async () => (await pending()) === 0);

    expect(world.receiver.ids).toHaveLength(3);
    expect((await world.message('m-1')).failureCount).toBe(0);
  });

  test.each([
    ['claim', 'sending', false],
    ['claim among keys', 'sending', true],
    ['mark as sent', 'sent', false],
  ])('a row that the database refuses to %s is logged, and the others are sent once', async (_, state, hasKey) => {
    for (const message of ids(5)) await world.add([message], hasKey ? { key: message.id } : {});
    const drop = await refuse('update', `new.state = '${state}'`);
    await world.relay().start();
    await until(async () => (await pending()) === 1).finally(() => world.stop().then(drop));

    expect(world.receiver.ids.filter(id => id !== 'm-3').sort()).toEqual(['m-1', 'm-2', 'm-4', 'm-5']);
    expect(world.log.of('outbox_row_refused')).toMatchObject([{ id: 'm-3' }]);
  });

  test('a row that the database refuses to delete does not stop pruning', async () => {
    await world.add(ids(5));
    const relay = world.relay({ retention: '1h' });
    await relay.start();
    await until(async () => (await pending()) === 0);
    await relay.stop();

    const drop = await refuse('delete');
    world.clock.advance(3_600_001);
    await relay.start();
    const sent = async () => (await world.jobs.outbox.list({ states: ['sent'] })).messages;
    await until(async () => (await sent()).length === 1).finally(() => world.stop().then(drop));

    expect(world.log.of('outbox_row_refused')).toMatchObject([{ id: 'm-3' }]);
  });
});
