import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { maxDueMessages } from '../../src/adapter/sql/outbox.ts';
import { DueFloor } from '../../src/adapter/store/due-floor.ts';
import type { OutboxStore } from '../../src/core/contracts/messages.ts';
import { Jobs } from '../../src/jobs.ts';
import { adapterOf } from '../support/adapter.ts';
import { dropOrm, forEachDriver } from '../support/orm.ts';
import { randomNumbers } from '../support/random.ts';
import { until } from '../support/until.ts';
import { aMessage, ids, World } from './world.ts';

const leaseMs = 60_000;

test('a notification that arrives during a scan keeps the floor down', async () => {
  const floor = new DueFloor();

  await floor.scan(100, async () => (floor.lowerTo(40), []));
  expect(floor.unordered).toBe(40);
  await floor.scan(110, async () => []);
  expect(floor.unordered).toBe(110);
});

test('a scan that fails does not forget an earlier notification', async () => {
  const floor = new DueFloor();
  await floor.scan(100, async () => []);
  floor.lowerTo(40);

  await expect(floor.scan(110, () => Promise.reject(new Error('down')))).rejects.toThrow('down');

  expect(floor.unordered).toBe(40);
  await floor.scan(120, async since => (expect(since).toEqual({ pending: 40, sending: 40 }), []));
});

forEachDriver(driver => {
  if (driver !== 'postgresql') return;

  let world: World;
  let store: OutboxStore;
  let unsubscribe: () => Promise<void>;
  beforeAll(async () => void (world = await World.open(driver)));
  beforeEach(async () => {
    world = await world.refreshed();
    store = adapterOf(world.orm.em, world.clock, { notifications: { connectionString: null } }).makeOutbox();
    let isListening = false;
    unsubscribe = store.subscribe(({ kind }) => void (isListening ||= kind === 'missed'));
    await until(() => isListening);
  });
  afterEach(() => unsubscribe());
  afterAll(() => dropOrm(world.orm));

  /** Claims both kinds of messages and records them as sent. */
  async function send(by = store, limit = 10): Promise<string[]> {
    const sent: string[] = [];
    for (const isOrdered of [true, false]) {
      const { token, messages } = await by.claim({ isOrdered, limit, leaseMs });
      sent.push(...messages.map(({ id }) => id));
      await by.settle(
        token,
        messages.map(({ id }) => ({ id, state: 'sent', receipt: null })),
      );
    }
    return sent;
  }

  /** Moves the relay's scans past the present time. */
  async function idle(by = store): Promise<void> {
    world.clock.advance(100);
    expect(await send(by)).toEqual([]);
  }

  /** Leaves a message that was due 100 ms before the relay's last scan, and that nothing announces. */
  async function addUnannounced(options: { key?: string }, by = store): Promise<void> {
    const dueAt = world.clock.now();
    await world.add([{ id: 'lost' }], options);
    const setDue = (at: number) =>
      world.orm.em.fork().execute(`update durable_outbox_message set next_send_at = ${at}`);
    await setDue(Number.MAX_SAFE_INTEGER);
    await idle(by);
    await setDue(dueAt);
  }

  /** Adds messages of a key whose first one is stopped. */
  async function addBlocked(key: string, count: number): Promise<void> {
    await world.add(ids(count, key), { key });
    await world.orm.em.fork().execute(`
      update durable_outbox_message set state = 'review', stop_code = 'refused' where id = '${key}-1'
    `);
  }

  describe.each([
    ['with a key', { key: 'a' }],
    ['without a key', {}],
  ])('a relay claims a message %s', (_, options) => {
    test('at once if its transaction commits long after adding it', async () => {
      await world.orm.em.fork().transactional(async em => {
        await world.jobs.outbox.add(em, aMessage({ id: 'slow' }), options);
        await idle();
      });
      expect(await send()).toEqual(['slow']);

      await world.jobs.unitOfWork.execute(async ({ outbox }) => {
        outbox.add(aMessage({ id: 'slow unit' }), options);
        await idle();
      });
      expect(await send()).toEqual(['slow unit']);
    });

    test("at once if its sender's clock is behind", async () => {
      await idle();
      const clock = { now: () => world.clock.now() - 60_000_000 };
      const behind = new Jobs({ orm: world.orm, clock, notifications: false });
      await behind.unitOfWork.execute(async ({ outbox }) => outbox.add(aMessage({ id: 'early' }), options));

      expect(await send()).toEqual(['early']);
    });

    test('at once if it has released that message', async () => {
      await world.add(ids(1), options);
      const { token, messages } = await store.claim({ isOrdered: 'key' in options, limit: 10, leaseMs });
      await idle();
      const nextSendAt = messages[0]!.createdAt;
      await store.settle(token, [{ id: 'm-1', state: 'pending', nextSendAt, error: null, wasSent: false }]);

      expect(await send()).toEqual(['m-1']);
    });

    test('within a second if its notification was lost', async () => {
      await addUnannounced(options);
      expect(await send()).toEqual([]);

      world.clock.advance(1001);
      expect(await send()).toEqual(['lost']);
    });

    test('once the lease of a relay that crashed has expired', async () => {
      await world.add(ids(1), options);
      const crashed = adapterOf(world.orm.em, world.clock).makeOutbox();
      await crashed.claim({ isOrdered: 'key' in options, limit: 10, leaseMs: 1000 });
      await idle();
      world.clock.advance(2000);

      expect(await send()).toEqual(['m-1']);
    });

    test("within a minute if that relay's clock was behind by more than the lease", async () => {
      await addUnannounced(options);
      const clock = { now: () => world.clock.now() - 100_000 };
      const crashed = adapterOf(world.orm.em, clock).makeOutbox();
      await crashed.claim({ isOrdered: 'key' in options, limit: 10, leaseMs: 10 });
      world.clock.advance(1001);
      expect(await send()).toEqual([]);

      world.clock.advance(60_000);
      expect(await send()).toEqual(['lost']);
    });

    test('as soon as a poll has found it', async () => {
      await addUnannounced(options);

      expect(await store.isAnyDue()).toBe(true);
      expect(await send()).toEqual(['lost']);
    });

    test('at once behind more blocked messages than a scan reads', async () => {
      await addBlocked('blocked', maxDueMessages + 100);
      world.clock.advance(1);
      await world.add([{ id: 'healthy' }], options);
      world.clock.advance(1);

      expect(await send(store, 2 * maxDueMessages)).toEqual(['healthy']);
    });

    test('at once if notifications are off', async () => {
      const polling = adapterOf(world.orm.em, world.clock).makeOutbox();
      await addUnannounced(options, polling);

      expect(await send(polling)).toEqual(['lost']);
    });
  });

  test('a message that waited behind an earlier one of its key is claimed as soon as another relay has sent that one', async () => {
    const other = adapterOf(world.orm.em, world.clock).makeOutbox();
    await world.add(ids(2), { key: 'a' });
    const { token } = await other.claim({ isOrdered: true, limit: 10, leaseMs });
    await idle();
    await other.settle(token, [{ id: 'm-1', state: 'sent', receipt: null }]);

    expect(await send()).toEqual(['m-2']);
  });

  test('the messages of a key follow each other at once after a retry of the first', async () => {
    await world.add(ids(3), { key: 'a' });
    const { token } = await store.claim({ isOrdered: true, limit: 10, leaseMs });
    const nextSendAt = world.clock.now() + 300_000;
    await store.settle(token, [{ id: 'm-1', state: 'pending', nextSendAt, error: 'refused', wasSent: true }]);
    await idle();
    world.clock.advance(200);

    expect([await send(), await send(), await send()]).toEqual([['m-1'], ['m-2'], ['m-3']]);
  });

  test('an earlier message of the key goes first, even if nothing has announced it', async () => {
    await addUnannounced({ key: 'a' });
    await world.add([{ id: 'next' }], { key: 'a' });

    expect([...(await send()), ...(await send())]).toEqual(['lost', 'next']);
  });

  test.each([1, 2, 3, 4, 5, 6])('no sequence of events hides a message that can be sent (seed %i)', async seed => {
    const random = randomNumbers(seed);
    const pick = <T>(choices: readonly T[]) => choices[Math.floor(random() * choices.length)]!;
    const other = adapterOf(world.orm.em, world.clock).makeOutbox();
    const claim = (by: OutboxStore) => by.claim({ isOrdered: random() < 0.5, limit: pick([1, 500]), leaseMs: 1000 });
    const anyKey = () => pick([{}, {}, { key: 'a' }, { key: 'b' }]);
    const events: Array<(id: string) => unknown> = [
      id => world.add(ids(pick([1, 3]), id), anyKey()),
      id =>
        world.jobs.unitOfWork.execute(async ({ outbox }) => {
          outbox.add(aMessage({ id }), anyKey());
          world.clock.advance(100);
          await claim(store);
        }),
      id => random() < 0.2 && addBlocked(id, pick([2, maxDueMessages + 1])),
      () => claim(other),
      () => store.isAnyDue(),
      async () => {
        const { token, messages } = await claim(store);
        const nextSendAt = world.clock.now() + pick([0, 700_000]);
        await store.settle(
          token,
          messages.map(({ id }) => ({ id, state: 'pending', nextSendAt, error: 'refused', wasSent: true })),
        );
      },
    ];

    for (let step = 1; step <= 80; step++) {
      await pick(events)(`s${step}`);
      world.clock.advance(pick([1, 300, 1100]));
      if (step % 5 === 0) {
        while ((await send()).length > 0);
        // Without notifications, a relay has no floor.
        expect([step, await send(other)]).toEqual([step, []]);
      }
    }
  });
});
