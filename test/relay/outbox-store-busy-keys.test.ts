import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import type { MessageClaimRequest, OutboxStore } from '../../src/core/contracts/messages.ts';
import { jobEntities } from '../../src/entities/index.ts';
import { addMessages } from '../project/plans/rows.ts';
import { adapterOf } from '../support/adapter.ts';
import { createOrm, dropOrm, forEachDriver } from '../support/orm.ts';
import { ids, World } from './world.ts';

const waitingKeys = 1000;
const hourMs = 3_600_000;

// Time passes only as the tests say: `pageMs` for each statement of a scan, and 1 ms for each batch that is sent.
forEachDriver(driver => {
  let world: World;
  let store: OutboxStore;
  let pageMs: number;
  let pages: number;
  let lookups: number;

  beforeAll(async () => {
    const logger = (statement: string) => {
      if (statement.includes('select case when')) lookups++;
      if (!statement.includes('ordering_key > ')) return;
      pages++;
      world.clock.advance(pageMs);
    };
    world = new World(await createOrm(driver, jobEntities, { debug: ['query'], logger, colors: false }));
  });
  beforeEach(async () => {
    world = await world.refreshed();
    store = adapterOf(world.orm.em, world.clock).makeOutbox();
    [pageMs, pages, lookups] = [2, 0, 0];
  });
  afterAll(() => dropOrm(world.orm));

  /** The keys `k-1001` to `k-2000`, whose messages `waiting-1` and so on are due in an hour. */
  function addWaitingKeys(): Promise<unknown> {
    const columns = { ordering_key: `'k-' || (1000 + i)`, next_send_at: world.clock.now() + hourMs * 1000 };
    return addMessages(world.orm, 'waiting', waitingKeys, columns);
  }

  /** Spreads them evenly among the waiting keys. */
  async function addBusyKeys(count: number, messages: number): Promise<void> {
    for (let n = 0; n < count; n++) await world.add(ids(messages, `busy${n}`), { key: `k-1${n}50x` });
  }

  function claim(request: Partial<MessageClaimRequest> = {}, by = store) {
    return by.claim({ isOrdered: true, limit: 100, leaseMs: 60_000, ...request });
  }

  async function send(request: Partial<MessageClaimRequest> = {}, by = store): Promise<string[]> {
    const { token, messages } = await claim(request, by);
    world.clock.advance(1);
    await by.settle(
      token,
      messages.map(({ id }) => ({ id, state: 'sent', receipt: null })),
    );
    return messages.map(({ id }) => id).sort();
  }

  /** The time that passes until the message is sent. */
  async function msUntilSent(id: string): Promise<number> {
    const from = world.clock.now();
    while (!(await send()).includes(id));
    return (world.clock.now() - from) / 1000;
  }

  function update(id: string, assignments: string): Promise<unknown> {
    return world.orm.em.fork().execute(`update durable_outbox_message set ${assignments} where id = '${id}'`);
  }

  test.each([1, 10])(
    '%i busy keys among waiting ones share each claim, and scans take under half the time',
    async count => {
      await addWaitingKeys();
      await addBusyKeys(count, 80);

      for (let n = 1; n <= 80; n++) {
        expect(await send()).toEqual(Array.from({ length: count }, (_, key) => `busy${key}-${n}`));
      }

      expect(pages).toBeGreaterThan(0);
      expect(pages * pageMs).toBeLessThan(80);
    },
  );

  test('a small batch size does not multiply the statements of a scan', async () => {
    await addWaitingKeys();

    expect(await send({ limit: 1 })).toEqual([]);
    expect(pages).toBeLessThan(20);
  });

  test.each([
    ['a waiting key that becomes due', 'waiting-1', () => update('waiting-1', 'next_send_at = 0')],
    ['a new key', 'new', () => world.add([{ id: 'new' }], { key: 'z' })],
  ])('%s waits for one pause and one scan beside a busy key', async (_, id, makeDue) => {
    await addWaitingKeys();
    await addBusyKeys(1, 200);
    await send();
    const scanMs = pages * pageMs;
    await makeDue();

    expect(await msUntilSent(id)).toBeLessThan(5 * scanMs);
  });

  test('a scan that stalled pauses the next for at most a millisecond per waiting key', async () => {
    await addWaitingKeys();
    await addBusyKeys(1, 5);
    pageMs = 1000;
    await send();
    await world.add([{ id: 'new' }], { key: 'z' });
    world.clock.advance(waitingKeys);

    expect(await send()).toEqual(['busy0-2', 'new']);
  });

  test('a clock that is set back does not extend the pause', async () => {
    await addWaitingKeys();
    await addBusyKeys(1, 5);
    await world.add([{ id: 'new' }], { key: 'z' });
    await update('new', `next_send_at = ${Number.MAX_SAFE_INTEGER}`);
    world.clock.advance(60_000);
    await send();
    await update('new', 'next_send_at = 0');
    world.clock.advance(-30_000);

    expect(await send()).toEqual(['busy0-2', 'new']);
  });

  test('the pause ends as soon as the busy keys have nothing to send', async () => {
    await addWaitingKeys();
    await addBusyKeys(1, 1);
    await send();
    await world.add([{ id: 'new' }], { key: 'z' });

    expect(await send()).toEqual(['new']);
  });

  test('a backlog without keys gets the pause, and a new key is sent as soon as it has drained', async () => {
    await addWaitingKeys();
    await world.add(ids(6, 'free'));
    await send({ limit: 2 });
    await world.add([{ id: 'new' }], { key: 'z' });
    pages = 0;
    const batches = [];

    for (const isOrdered of [false, true, false]) batches.push(await send({ isOrdered, limit: 2 }));

    expect(batches.flat()).toEqual(['free-1', 'free-2', 'free-3', 'free-4', 'free-5', 'free-6']);
    expect(pages).toBe(0);
    expect(await send({ limit: 2 })).toEqual(['new']);
  });

  test('without waiting keys, every claim scans', async () => {
    await addBusyKeys(1, 2);
    await send();
    await world.add([{ id: 'new' }], { key: 'z' });

    expect(await send()).toEqual(['busy0-2', 'new']);
    expect(lookups).toBe(0);
  });

  test('more busy keys than fit into a batch take turns, and none is left out', async () => {
    await addWaitingKeys();
    for (const key of ['a', 'b', 'c', 'd', 'e']) await world.add(ids(3, key), { key: `k-1500${key}` });
    const batches: string[][] = [];

    for (let turn = 0; turn < 4; turn++) {
      batches.push(await send({ limit: 2 }));
      world.clock.advance(1000);
    }

    expect(batches).toEqual([['a-1', 'b-1'], ['c-1', 'd-1'], ['e-1'], ['a-2', 'b-2']]);
  });

  test('a scan fills its batch without the messages that the request excepts', async () => {
    await addBusyKeys(3, 1);

    expect(await send({ limit: 2, except: new Set(['busy0-1']) })).toEqual(['busy1-1', 'busy2-1']);
  });

  test("a claim during the pause keeps to the request's limit and exceptions", async () => {
    await addWaitingKeys();
    await addBusyKeys(3, 3);
    await send();

    expect(await send({ except: new Set(['busy1-2']) })).toEqual(['busy0-2', 'busy2-2']);
    expect(await send({ limit: 1 })).toHaveLength(1);
    expect(lookups).toBe(2);
  });

  test.each([
    ['is held by another relay', () => claim({ limit: 1 }, adapterOf(world.orm.em, world.clock).makeOutbox())],
    ['waits for a retry', () => update('busy0-2', `next_send_at = ${Number.MAX_SAFE_INTEGER}`)],
    ['is in review', () => update('busy0-2', `state = 'review', stop_code = 'refused'`)],
  ])('during the pause, nothing overtakes a message that %s', async (_, block) => {
    await addWaitingKeys();
    await addBusyKeys(2, 3);
    await send();
    pageMs = 0;
    await block();

    expect(await send()).toEqual(['busy1-2']);
    expect(lookups).toBe(1);
  });

  test('a slow scan stops filling its batch while most of the lease is left', async () => {
    await addWaitingKeys();
    await addBusyKeys(10, 1);
    pageMs = 10_000;

    const { messages, leaseUntil } = await claim();

    expect(messages).not.toEqual([]);
    expect(leaseUntil - world.clock.now()).toBeGreaterThan(30_000_000);
  });
});
