import { afterEach, expect, test } from '@jest/globals';
import { ConnectionTimeoutError } from '../../../src/core/basics/errors.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import type { JobsOptions } from '../../../src/jobs-options.ts';
import { Jobs } from '../../../src/jobs.ts';
import { brokerCall, type BrokerCall } from '../../../src/unit-of-work/broker-call.ts';
import { latch } from '../../executor/support/latch.ts';
import { Log } from '../../executor/support/log.ts';
import { entities } from '../../executor/support/world.ts';
import { eventually } from '../processes/support/wait.ts';
import { createOrm, dropOrm, forEachDriver, type Driver } from '../../support/orm.ts';

const slow = defineJob<object>()({ name: 'slow' });
const cleanups: Array<() => Promise<unknown>> = [];
const message = (id: string) => ({ id, name: 'order.paid', version: '1', content: '{}' });
const times = <T>(length: number, make: (index: number) => T) => Array.from({ length }, (_, index) => make(index));

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** An application whose handlers and callbacks each hold a connection until `gate` opens. */
async function open(driver: Driver, max = 10, options: Pick<JobsOptions<never>, 'connectionTimeout'> = {}) {
  const orm = await createOrm(driver, entities, driver === 'sqlite' ? {} : { pool: { min: 0, max } });
  cleanups.push(() => dropOrm(orm));
  const log = new Log();
  const another = () => new Jobs({ orm, logger: log, notifications: false, ...options });
  const jobs = another();
  const gate = latch();
  const started = { handlers: 0, callbacks: 0 };
  const hold = (side: keyof typeof started) => async () => {
    started[side]++;
    await gate.opened;
  };
  let sent = 0;

  const consume = (count: number, consumeOptions = {}, on = jobs) => {
    const calls = times(count, () => {
      return on.unitOfWork.consume(message(`m-${sent++}`), 'billing', hold('callbacks'), consumeOptions);
    });
    cleanups.push(() => (gate.open(), Promise.allSettled(calls)));

    return Promise.all(calls).then(all => all.map(({ outcome }) => outcome));
  };
  const start = async (
    executorOptions: { concurrency?: number; queues?: string[] } = {},
    handler = jobs.handler(slow, job => job.em.transactional(hold('handlers'))),
  ) => {
    const executor = jobs.executor({ handlers: [handler], ...executorOptions });
    cleanups.push(() => (gate.open(), executor.stop()));
    await executor.start();

    return executor;
  };

  return {
    ...{ orm, log, jobs, another, gate, started, consume, start },
    submit: (count: number, queue = 'default') => jobs.submit(times(count, () => slow.create({}, { queue }))),
    succeeded: (count: number) => {
      return eventually(async () => (await jobs.admin.counts({ states: ['succeeded'] })).total === count);
    },
    firstMessage: () => jobs.unitOfWork.consume(message('first'), 'billing', async () => {}),
    /** The queries need a free connection, and give surplus work the time to start. */
    async expectStarted(expected: typeof started) {
      await eventually(() => started.handlers >= expected.handlers && started.callbacks >= expected.callbacks);
      const receipts = await orm.em.fork().execute(`select 1 from ${inboxTable} where state = 'processing'`);
      const { total } = await jobs.admin.counts({ states: ['running'] });

      expect({ handlers: total, callbacks: receipts.length }).toEqual(expected);
      expect(started).toEqual(expected);
    },
  };
}

const inboxTable = entities.map(({ meta }) => meta.tableName).find(name => name.includes('inbox'))!;

function asBroker(call: Partial<BrokerCall>): object {
  const stopping = new AbortController().signal;
  return { [brokerCall]: { stopping, concurrency: null, onInbox: async () => {}, onNewFailure: () => {}, ...call } };
}

forEachDriver(driver => {
  test('a stop ends the wait for a permit without a receipt, and running callbacks commit', async () => {
    const app = await open(driver, 3);
    const stopping = new AbortController();
    const running = app.consume(1, asBroker({ stopping: stopping.signal }));
    await eventually(() => app.started.callbacks === 1);
    const waiting = [
      app.consume(12, asBroker({ stopping: stopping.signal })),
      app.consume(1, { signal: stopping.signal }),
    ];
    await new Promise(setImmediate);

    stopping.abort();

    expect((await Promise.all(waiting)).flat()).toEqual(times(13, () => 'aborted'));
    app.gate.open();
    expect(await running).toEqual(['processed']);
    expect(await app.orm.em.fork().execute(`select 1 from ${inboxTable}`)).toHaveLength(1);
  });

  test('a call from the commit hook of a callback does not wait for the permit of that callback', async () => {
    const { jobs, orm } = await open(driver, 3);
    const outcomes: string[] = [];
    let isArmed = false;
    orm.em.getEventManager().registerSubscriber({
      async afterTransactionCommit() {
        if (!isArmed) return;
        isArmed = false;
        outcomes.push((await jobs.unitOfWork.consume(message('inner'), 'billing', async () => {})).outcome);
      },
    });

    await jobs.unitOfWork.consume(message('outer'), 'billing', async () => void (isArmed = true));

    expect(outcomes).toEqual(['processed']);
  });

  test('the first message does not reopen a closed ORM', async () => {
    const app = await open(driver);
    await app.orm.close();

    await expect(app.firstMessage()).rejects.toThrow('The ORM is closed');
    expect(await app.orm.isConnected()).toBe(false);
  });

  if (driver === 'sqlite') return;

  test.each([
    { title: 'callbacks first', isCallbacksFirst: true, expected: { handlers: 2, callbacks: 6 } },
    { title: 'handlers first', isCallbacksFirst: false, expected: { handlers: 6, callbacks: 2 } },
  ])('ten slow callbacks and eight slow handlers leave two connections: $title', async each => {
    const app = await open(driver);
    await app.firstMessage();
    await app.start();
    if (!each.isCallbacksFirst) {
      await app.submit(8);
      await app.expectStarted({ handlers: 6, callbacks: 0 });
    }

    const outcomes = app.consume(10);
    if (each.isCallbacksFirst) {
      await app.expectStarted({ handlers: 0, callbacks: 6 });
      await app.submit(8);
    }

    await app.expectStarted(each.expected);
    app.gate.open();
    expect(await outcomes).toEqual(times(10, () => 'processed'));
    await app.succeeded(8);
    expect([app.started, app.log.troubles]).toEqual([{ handlers: 8, callbacks: 10 }, []]);
  });

  test('an executor runs eight handlers until the first message, which then still starts', async () => {
    const app = await open(driver);
    await app.submit(9);
    await app.start();
    await app.expectStarted({ handlers: 8, callbacks: 0 });

    void app.consume(10);

    await app.expectStarted({ handlers: 8, callbacks: 1 });
  });

  test('two Jobs on one ORM share eight permits, and an executor that starts later still runs a job', async () => {
    const app = await open(driver);
    void app.consume(5);
    void app.consume(5, {}, app.another());
    await app.expectStarted({ handlers: 0, callbacks: 8 });

    await app.submit(8);
    await app.start();

    await app.expectStarted({ handlers: 1, callbacks: 8 });
  });

  test('an executor gets the connections of callbacks that end, and callbacks those of an executor that stops', async () => {
    const app = await open(driver);
    const executor = await app.start();
    const [gate, handlersGate] = [latch(), latch()];
    let handlers = 0;
    void app.consume(10);
    await app.expectStarted({ handlers: 0, callbacks: 6 });
    await executor.stop();
    await app.expectStarted({ handlers: 0, callbacks: 8 });

    await app.submit(8);
    const handler = app.jobs.handler(slow, () => (handlers++, gate.open(), handlersGate.opened));
    await app.start({}, handler);
    cleanups.push(async () => handlersGate.open());
    await gate.opened;
    app.gate.open();

    await eventually(() => handlers === 6);
  });

  test('a busy executor leaves a slot to another one', async () => {
    const app = await open(driver);
    await app.firstMessage();
    await app.start({ queues: ['a'] });
    await app.start({ queues: ['b'] });
    await app.submit(8, 'a');
    await app.expectStarted({ handlers: 5, callbacks: 0 });

    await app.submit(8, 'b');

    await app.expectStarted({ handlers: 6, callbacks: 0 });
  });

  test.each([
    { concurrency: 4, callbacks: 4, warned: [] },
    { concurrency: 8, callbacks: 1, warned: [{ needed: 11 }, { consumer: 'billing', connections: 10, needed: 11 }] },
    { concurrency: 12, callbacks: 2, warned: [{ needed: 15 }, { consumer: 'billing', needed: 15 }] },
  ])('an explicit executor concurrency of $concurrency lends its idle slots, and gets them back', async each => {
    const { concurrency, callbacks, warned } = each;
    const app = await open(driver);
    await app.firstMessage();
    const handler = app.jobs.handler(slow, () => (app.started.handlers++, app.gate.opened));
    await app.start({ concurrency }, handler);
    const borrowing = latch();
    cleanups.push(async () => borrowing.open());
    const borrow = () => (app.started.callbacks++, borrowing.opened);
    const borrowers = times(6, index => app.jobs.unitOfWork.consume(message(`b-${index}`), 'billing', borrow));
    void app.consume(10);
    await app.expectStarted({ handlers: 0, callbacks: 6 });

    await app.submit(12);
    await app.expectStarted({ handlers: 2, callbacks: 6 });
    app.started.callbacks = 0;
    borrowing.open();
    await Promise.all(borrowers);

    await app.expectStarted({ handlers: concurrency, callbacks });
    expect(app.log.of('pool_too_small')).toMatchObject(warned);
  });

  test('callbacks that borrow from an explicit executor leave a default one its quarter', async () => {
    const app = await open(driver);
    await app.start({ concurrency: 4, queues: ['a'] });
    await app.start({ queues: ['b'] });
    void app.consume(10);
    await app.expectStarted({ handlers: 0, callbacks: 4 });

    await app.submit(8, 'a');
    await app.expectStarted({ handlers: 2, callbacks: 4 });
    await app.submit(8, 'b');

    await app.expectStarted({ handlers: 4, callbacks: 4 });
  });

  test('the explicit concurrency of a consumer is capped, with one warning', async () => {
    const app = await open(driver);

    void app.consume(20, asBroker({ concurrency: 20 }));

    await app.expectStarted({ handlers: 0, callbacks: 8 });
    expect(app.log.of('pool_too_small')).toMatchObject([{ consumer: 'billing', connections: 10, needed: 22 }]);
  });

  test('the log says once that most messages wait for a connection', async () => {
    const app = await open(driver);
    const repeat = (count: number) => Promise.all(times(count, app.firstMessage));
    await app.firstMessage();
    for (let round = 0; round < 125; round++) await repeat(8);
    expect(app.log.of('pool_limits_messages')).toEqual([]);

    await repeat(2000);

    expect(app.log.of('pool_limits_messages')).toMatchObject([{ level: 'info', connections: 10 }]);
  });

  test('the pool check adds up the running executors', async () => {
    const app = await open(driver);
    await (await app.start({ concurrency: 8 })).stop();
    await app.start({ concurrency: 4 });
    await app.start({ concurrency: 4 });
    await app.start({ concurrency: 1 });

    expect(app.log.of('pool_too_small')).toMatchObject([{ connections: 10, needed: 11 }]);
  });

  test.each([1, 2, 3])('with a pool of %i, all jobs and messages are handled, with a warning', async max => {
    const app = await open(driver, max);
    await app.submit(4);
    app.gate.open();
    await app.start();

    expect(await app.consume(4)).toEqual(times(4, () => 'processed'));
    await app.succeeded(4);
    expect(app.log.of('pool_too_small').at(-1)).toMatchObject({ consumer: 'billing', connections: max, needed: 4 });
  });

  test('handlers that consume messages do so in their own slots', async () => {
    const app = await open(driver);
    const handler = app.jobs.handler(slow, async () => void (await app.consume(1)));
    await app.submit(8);

    await app.start({}, handler);

    await eventually(() => app.started.callbacks === 8);
    app.gate.open();
    await app.succeeded(8);
  });

  test('a direct call waits for a permit no longer than `connectionTimeout`', async () => {
    const app = await open(driver, 3, { connectionTimeout: '10ms' });
    const running = app.consume(1, {}, new Jobs({ orm: app.orm, logger: app.log, notifications: false }));
    await eventually(() => app.started.callbacks === 1);

    await expect(app.consume(1)).rejects.toBeInstanceOf(ConnectionTimeoutError);

    app.gate.open();
    await running;
    expect(app.started.callbacks).toBe(1);
  });
});
