// A message handler's calls in a burst and at shutdown, with default options. Only the timers are simulated.
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { getEventListeners } from 'node:events';
import { InboxMessage, Jobs } from '../../src/index.ts';
import { aborted, latch, turns } from '../executor/support/latch.ts';
import { Log } from '../executor/support/log.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { spawnNode } from '../support/child.ts';
import { createOrm, dbNameOf, dropOrm, forEachDriver, openOrm, type Driver } from '../support/orm.ts';
import { aMessage, entities, Payment, sendReceipt, stored, type Em } from './world.ts';

const times = <T>(length: number, make: (id: string) => T) => Array.from({ length }, (_, index) => make(`m-${index}`));
const cleanups: Array<() => unknown> = [];

afterEach(async () => {
  jest.useRealTimers();
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

function simulateTimers() {
  jest.useFakeTimers({ doNotFake: ['Date', 'nextTick', 'queueMicrotask', 'setImmediate', 'clearImmediate'] });
}

/** An application with one connection, so that its calls run in order. */
async function open(driver: Driver) {
  const orm = await createOrm(driver, entities, driver === 'sqlite' ? { file: true } : { pool: { min: 1, max: 1 } });
  const dbName = dbNameOf(orm);
  const log = new Log();
  const jobs = new Jobs<Em>({ orm, logger: log, notifications: false });
  const [entered, gate] = [latch(), latch()];
  cleanups.push(() => dropOrm(orm), gate.open);
  const pay = (id: string, work: () => unknown) => async (unit: { em: Em }) => {
    await work();
    unit.em.persist(new Payment(id));
  };

  return {
    ...{ orm, dbName, log, jobs, entered, gate },
    hang: () => (entered.open(), gate.opened),
    consume: (id: string, work: () => unknown = () => {}) =>
      jobs.unitOfWork.consume(aMessage({ id }), 'billing', pay(id, work)),
    execute: (id: string, work: () => unknown = () => {}) => jobs.unitOfWork.execute(pay(id, work)),
    submit: (id: string) => jobs.submit(sendReceipt.create({ payment: id }, { id })),
    async stored() {
      const other = await openOrm(driver, entities, { dbName });
      return stored({ orm: other }).finally(() => other.close());
    },
  };
}

forEachDriver(driver => {
  describe('in a burst', () => {
    test.each(['consume', 'execute'] as const)(
      '%s() waits beyond `connectionTimeout` while calls succeed',
      async method => {
        const app = await open(driver);
        await app.submit('first');
        simulateTimers();

        const calls = times(12, id => app[method](id, () => jest.advanceTimersByTime(4000)));
        await Promise.all([...calls, turns(1).then(() => app.submit('last'))]);

        jest.useRealTimers();
        expect((await app.stored()).payments).toHaveLength(12);
      },
    );

    test('execute() keeps waiting while the callbacks ahead of it throw', async () => {
      const app = await open(driver);
      await app.execute('first');
      simulateTimers();
      const decline = () => (jest.advanceTimersByTime(4000), Promise.reject(new Error('declined')));

      await Promise.all([Promise.allSettled(times(12, id => app.execute(id, decline))), app.execute('last')]);

      jest.useRealTimers();
      expect((await app.stored()).payments).toEqual(['first', 'last']);
    });

    test("a job handler's consume() calls lease no message that has to wait for a connection", async () => {
      const { jobs, submit } = await open(driver);
      const receipts: number[] = [];
      const count = async ({ em }: { em: Em }) => void receipts.push(await em.count(InboxMessage));
      const handler = jobs.handler(sendReceipt, async () => {
        await Promise.all(times(3, id => jobs.unitOfWork.consume(aMessage({ id }), 'billing', count)));
      });
      await submit('import');

      await jobs.executor({ handlers: [handler] }).runUntilIdle();

      expect(receipts).toEqual([1, 2, 3]);
    });

    test.each(['consume', 'execute'])('a signal ends the wait of %s(), whose callback never runs', async method => {
      const app = await open(driver);
      const blocked = app.consume('blocked', app.hang);
      await app.entered.opened;
      const deadline = new AbortController();
      const options = { signal: deadline.signal };
      const work = jest.fn(async () => {});

      const waiting =
        method === 'consume'
          ? app.jobs.unitOfWork.consume(aMessage(), 'billing', work, options).then(({ outcome }) => outcome)
          : app.jobs.unitOfWork.execute(work, options).catch(reason => reason);
      await turns(1);
      deadline.abort('aborted');

      expect(await waiting).toBe('aborted');
      app.gate.open();
      await Promise.all([blocked, app.consume('next')]);
      expect(work).not.toHaveBeenCalled();
    });

    test('a call behind a blocked callback times out, and its error names both messages', async () => {
      const app = await open(driver);
      const blocked = app.consume('blocked', app.hang);
      await app.entered.opened;
      simulateTimers();

      const waiting = app.consume('waiting');
      await turns(1);
      jest.advanceTimersByTime(30_000);
      jest.useRealTimers();

      await expect(waiting).rejects.toMatchObject({
        code: 'CONNECTION_TIMEOUT',
        message: expect.stringMatching(/message 'waiting' for 'billing' timed out.*'blocked' is in its callback/),
      });
      app.gate.open();
      await Promise.all([blocked, app.consume('next')]);
      expect((await app.stored()).payments).toEqual(['blocked', 'next']);
    });
  });

  describe('at shutdown', () => {
    test.each(['consume', 'execute', 'submit'] as const)('orm.close() waits for %s() calls', async method => {
      const app = await open(driver);
      let answered = 0;
      times(20, id => void app[method](id).then(() => answered++));

      await app.orm.close();

      expect(answered).toBe(20);
      expect((await app.stored())[method === 'submit' ? 'jobs' : 'payments']).toHaveLength(20);
      expect(app.log.of('stop_incomplete')).toEqual([]);
    });

    test('a call that arrives meanwhile is awaited too', async () => {
      const app = await open(driver);
      void app.consume('first', app.hang).then(() => times(5, app.consume));

      const closed = app.orm.close();
      app.gate.open();
      await closed;

      expect((await app.stored()).payments).toHaveLength(6);
    });

    test('the wait ends after 20 s, and the log names the calls that are left', async () => {
      const app = await open(driver);
      await app.consume('done');
      void Promise.allSettled([app.consume('hung', app.hang), app.consume('waiting')]);
      await app.entered.opened;
      simulateTimers();
      void Promise.allSettled([app.submit('job')]);

      const closed = app.orm.close();
      await turns(1);
      await jest.advanceTimersByTimeAsync(19_999);
      expect(app.log.of('stop_incomplete')).toEqual([]);
      await jest.advanceTimersByTimeAsync(1);
      jest.useRealTimers();

      expect(app.log.of('stop_incomplete')).toMatchObject([
        { calls: 3, messageIds: ['hung', 'waiting'], jobIds: ['job'] },
      ]);
      app.gate.open();
      await closed;
    });

    test('orm.close(true) names the open calls without waiting for them', async () => {
      const app = await open(driver);
      void Promise.allSettled([app.consume('hung', app.hang)]);
      await app.entered.opened;

      const closed = app.orm.close(true);
      await turns(1);

      expect(app.log.of('stop_incomplete')).toMatchObject([{ messageIds: ['hung'] }]);
      app.gate.open();
      await closed;
    });

    test.each([
      {
        mode: 'drain',
        title: 'stopOnSignals() waits for consume() calls',
        payments: 30,
        log: /^(?!.*stop_incomplete)/s,
      },
      { mode: 'exit', title: 'an early exit names the open calls', payments: 0, log: /stop_incomplete.*'m-29'/s },
    ])('$title', async ({ mode, payments, log }) => {
      const app = await open(driver);
      const child = spawnNode('test/unit-of-work/shutdown-child.ts', [driver, app.dbName, mode]);
      cleanups.push(child.kill);
      await child.line('in a callback');

      await child.kill('SIGTERM');

      expect((await app.stored()).payments).toHaveLength(payments);
      expect(child.stderr()).toMatch(log);
    });
  });

  test('calls share one listener on a long-lived signal, and leave nothing on it', async () => {
    const { jobs, hang, entered, gate } = await open(driver);
    const stopping = new AbortController();
    const { signal } = stopping;
    const keys = Reflect.ownKeys(signal);
    const nested = () => jobs.unitOfWork.execute(hang, { signal });

    const calls = times(20, id => jobs.unitOfWork.consume(aMessage({ id }), 'billing', nested, { signal }));
    await entered.opened;
    expect(getEventListeners(signal, 'abort')).toHaveLength(1);
    gate.open();
    await Promise.all(calls);

    expect(getEventListeners(signal, 'abort')).toEqual([]);
    // `AbortSignal.any()` would have added a set of dependent signals.
    expect(Reflect.ownKeys(signal)).toEqual(keys);
    const last = jobs.unitOfWork.execute(unit => (stopping.abort('stop'), aborted(unit.signal)), { signal });
    await expect(last).rejects.toBe('stop');
  });

  test.each(['callback', 'hook'])('a %s that awaits a second fork logs `connection_blocked`', async place => {
    const app = await open(driver);
    const block = async () => void (await Promise.race([app.orm.em.fork().count(Payment), app.hang()]));
    if (place === 'hook') app.orm.em.getEventManager().registerSubscriber({ beforeCreate: block });
    simulateTimers();

    const consumed = app.consume('m-1', place === 'callback' ? block : undefined);
    await app.entered.opened;
    jest.advanceTimersByTime(5000);

    expect(app.log.of('connection_blocked')).toMatchObject([{ operation: 'unitOfWork.consume()', messageId: 'm-1' }]);
    app.gate.open();
    await consumed;
  });

  if (driver === 'sqlite') {
    test('without a connection, the whole burst times out at once, and each error names its message', async () => {
      const app = await open(driver);
      const host = app.orm.em.fork();
      await host.begin();
      simulateTimers();
      const errors: string[] = [];

      times(20, id => void app.consume(id).catch(error => errors.push(error.message)));
      await turns(2);
      jest.advanceTimersByTime(30_000);
      jest.useRealTimers();

      await eventually(() => errors.length === 20);
      expect(errors).toEqual(expect.arrayContaining(times(20, id => expect.stringContaining(`message '${id}'`))));
      expect(errors.join()).toContain("'m-0' waits for the database");
      await host.rollback();
      expect(await app.consume('m-0')).toMatchObject({ outcome: 'processed' });
    });
  }
});
