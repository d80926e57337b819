import { beforeEach, describe, expect, test } from '@jest/globals';
import { RequestContext } from '@mikro-orm/core';
import { z } from 'zod';
import {
  defineMessage,
  messageBatchHandler,
  messageHandler,
  routeMessages,
  type Jobs,
  type Message,
  type UnitRequest,
} from '../../src/index.ts';
import { forEachDriver } from '../support/orm.ts';
import { fail, useApplication } from './application.ts';
import { aMessage, gate } from './world.ts';

const paid = defineMessage({ name: 'paid', schema: z.object({ cents: z.coerce.number() }), key: null });
const left = defineMessage()({ name: 'left', key: null });
const named = (name: string, id: string, content = '{"cents":"1"}') => aMessage({ name, id, content });

test.each([
  ['size', () => messageBatchHandler(paid, { size: 0 }, () => {})],
  ['options', () => messageBatchHandler(paid as never, () => {})],
  ['handler', () => messageBatchHandler({}, null as never)],
  ['definition', () => messageBatchHandler(undefined as never, {}, () => {})],
])('messageBatchHandler() refuses an invalid `%s`', (option, create) => {
  expect(create).toThrow(expect.objectContaining({ code: 'INVALID_OPTION', option }));
});

forEachDriver(driver => {
  const app = useApplication(driver);
  let calls: string[];
  const record = (_unit: unknown, messages: Message[]) => void calls.push(messages.map(({ id }) => id).join(' '));
  const router = routeMessages(
    [messageBatchHandler(paid, {}, record), messageHandler(left, (unit, message) => record(unit, [message]))],
    { otherwise: messageBatchHandler({}, record) },
  );
  const mixed = ['paid', 'left', 'one', 'paid', 'left', 'two'].map((name, index) => named(name, name + index));

  beforeEach(() => {
    calls = [];
  });

  test('a router batches the messages of each batch handler, and runs the others alone', async () => {
    const results = await app
      .jobs()
      .unitOfWork.consumeBatch([...mixed, { ...named('paid', 'new'), version: '2' }], 'billing', router);

    expect(calls).toEqual(['paid0 paid3', 'left1', 'one2 two5', 'left4']);
    expect(results.at(-1)).toMatchObject({ outcome: 'failed' });
  });

  test('a key keeps its order across handlers', async () => {
    await app.jobs().unitOfWork.consumeBatch(mixed, 'billing', router, { key: () => 'same' });

    expect(calls).toEqual(mixed.map(({ id }) => id));
  });

  test('consume() calls a batch handler with one message', async () => {
    await app.jobs().unitOfWork.consume(mixed[0]!, 'billing', router);

    expect(calls).toEqual(['paid0']);
  });

  test('a wrapped handler is not given an array as its message', async () => {
    const wrapped = (...given: Parameters<typeof router>) => router(...given);
    const [result] = await app.jobs().unitOfWork.consumeBatch(mixed, 'billing', wrapped);

    expect(result).toMatchObject({ outcome: 'failed', error: { message: expect.stringContaining('unwrapped') } });
    expect(calls).toEqual([]);
  });

  test("a call cannot replace a handler's options", async () => {
    const call = app.jobs().unitOfWork.consumeBatch(mixed, 'billing', router, { size: 2 } as object);

    await expect(call).rejects.toMatchObject({ code: 'INVALID_OPTION', option: 'size' });
  });

  describe.each([undefined, () => ''])('a message with invalid content (%#)', groupBy => {
    const outcomesOf = async (contents: string[], work = record) => {
      const messages = contents.map((content, index) => named('paid', 'abc'[index]!, content));
      const handler = messageBatchHandler(paid, { groupBy }, work);
      const results = await app.jobs().unitOfWork.consumeBatch(messages, 'billing', handler);
      return results.map(({ outcome }) => outcome).join(' ');
    };
    const valid = '{"cents":1}';

    test.each([
      [['{', valid, valid], 'dead_lettered processed processed', 'b c'],
      [[valid, valid, '{"cents":"many"}'], 'processed processed dead_lettered', 'a b'],
    ])("is dead-lettered, and doesn't split its batch (%#)", async (contents, outcomes, batch) => {
      expect(await outcomesOf(contents)).toBe(outcomes);
      expect([calls, app.events]).toEqual([[batch], ['message_rejected']]);
      expect(await outcomesOf(contents)).toBe(outcomes.replaceAll('processed', 'already_processed'));
    });

    test('is dead-lettered also if its batch fails', async () => {
      const alone = (_: unknown, { length }: Message[]) => (length > 1 ? (fail() as never) : undefined);

      expect(await outcomesOf([valid, '{', valid], alone)).toBe('processed dead_lettered processed');
    });

    test('never leaves the callback an empty array', async () => {
      expect([await outcomesOf(['{', '{']), calls]).toEqual(['dead_lettered dead_lettered', []]);
      expect(app.logged.filter(({ error }) => (error as Error | undefined)?.name === 'TypeError')).toEqual([]);
    });
  });

  test('a schema runs once for the key, and once in the transaction', async () => {
    const seen: boolean[] = [];
    const schema = z.unknown().refine(() => seen.push(app.em.isInTransaction()));
    const handler = messageBatchHandler(defineMessage({ name: 'paid', schema, key: () => 'same' }), {}, record);
    await app
      .jobs()
      .unitOfWork.consumeBatch([named('paid', 'a'), named('paid', 'b')], 'billing', routeMessages([handler]));

    expect(seen).toEqual([false, false, true, true]);
  });

  describe("without `key`, a definition's key", () => {
    let keyCalls = 0;
    const key = ({ order }: { order: string }) => (keyCalls++, `order:${order}`);
    const placed = defineMessage<{ order: string }>()({ name: 'placed', key });
    const sent = defineMessage<{ order: string }>()({ name: 'sent', key });
    const [onPlaced, onSent] = [placed, sent].map(each => messageBatchHandler(each, {}, record));
    const onOneSent = messageHandler(sent, (unit, message) => record(unit, [message]));
    /** Each id is a name and an order. */
    const consume = (ids: string, handler: typeof router, options = {}) => {
      const messages = ids.split(' ').map(id => named(id.slice(0, -1), id, `{"order":"${id.at(-1)}"}`));
      return app.jobs().unitOfWork.consumeBatch(messages, 'billing', handler, options);
    };

    test('refuses a definition that has no key reader, as one of version 1.3, whose order it could not keep', () => {
      const older = {
        ...Object.fromEntries(Object.entries(sent)),
        [Symbol.for('mikro-orm-jobs.messageDefinition')]: true,
      };

      expect(() => messageBatchHandler(older as never, {}, record)).toThrow('must be created by `defineMessage`');
    });

    test.each([
      ['batch handlers', routeMessages([onPlaced!, onSent!])],
      ['a nested router', routeMessages([onPlaced!], { otherwise: routeMessages([onSent!]) })],
      ['a handler as `otherwise`', routeMessages([onPlaced!], { otherwise: onSent! })],
    ])('keeps its order across %s', async (_, handler) => {
      await consume('sent0 placed1 sent1 placed2 sent2', handler);

      expect(calls).toEqual(['sent0', 'placed1 placed2', 'sent1 sent2']);
    });

    test.each([
      ['an ordinary handler', routeMessages([onPlaced!, onOneSent])],
      ['a nested router without batches', routeMessages([onPlaced!], { otherwise: routeMessages([onOneSent]) })],
    ])('keeps its order around %s', async (_, handler) => {
      await consume('placed0 sent1 placed1 placed2', handler);

      expect(calls).toEqual(['placed0', 'sent1', 'placed1 placed2']);
    });

    test('keeps its order across the groups of one handler', async () => {
      const messages = ['a0', 'b1', 'a1'].map(id => named('sent', id, `{"order":"${id[1]}"}`));
      const handler = messageBatchHandler(sent, { groupBy: ({ id }) => id[0] }, record);
      await app.jobs().unitOfWork.consumeBatch(messages, 'billing', handler);

      expect(calls).toEqual(['a0', 'b1', 'a1']);
    });

    test('keeps its order behind a message of an aborted call', async () => {
      const controller = new AbortController();
      const messages = ['a1', 'b1', 'a2', 'c1', 'b2', 'c2'].map(id => named('placed', id, `{"order":"${id[0]}"}`));
      const aborting = messageBatchHandler(placed, {}, () => controller.abort());
      const { unitOfWork } = app.jobs();
      await unitOfWork.consumeBatch(messages.slice(0, 2), 'billing', aborting, { signal: controller.signal });
      const results = await unitOfWork.consumeBatch(messages, 'billing', onPlaced!);

      expect(calls).toEqual(['c1 c2', 'a1', 'b1', 'a2', 'b2']);
      expect(results).toMatchObject(Array(6).fill({ outcome: 'processed' }));
    });

    test('makes the later messages of its key `busy` behind a failed one', async () => {
      const results = await consume(
        'placed1 sent1 sent2',
        routeMessages([messageBatchHandler(placed, {}, fail), onSent!]),
      );

      expect(results.map(({ outcome }) => outcome)).toEqual(['failed', 'busy', 'processed']);
    });

    test('rejects no message if it throws', async () => {
      const keyless = defineMessage()({ name: 'sent', key: payload => (payload as { a: { b: string } }).a.b });
      await consume('sent0 placed1 sent1', routeMessages([onPlaced!, messageBatchHandler(keyless, {}, record)]));

      expect([calls, app.events]).toEqual([['sent0 sent1', 'placed1'], []]);
    });

    test("isn't computed if the call has `key`", async () => {
      keyCalls = 0;
      await consume('sent0 placed1 sent1', routeMessages([onPlaced!, onSent!]), { key: () => null });

      expect([calls, keyCalls]).toEqual([['sent0 sent1', 'placed1'], 0]);
    });
  });

  test('a payload that a failed batch has changed is parsed again', async () => {
    const seen: number[] = [];
    const handler = messageBatchHandler(paid, {}, (_unit, messages) => {
      for (const { payload } of messages) seen.push(payload.cents++);
      if (messages.length > 1) throw new Error('planned');
    });
    await app.jobs().unitOfWork.consumeBatch([named('paid', 'a'), named('paid', 'b')], 'billing', handler);

    expect(seen).toEqual([1, 1, 1, 1]);
  });

  type Service = (unitOfWork: Pick<Jobs['unitOfWork'], 'execute'>) => Promise<void>;

  describe.each<[string, Service]>([
    ['execute()', unitOfWork => unitOfWork.execute(app.chargeFee)],
    ['@EnsureRequestContext()', () => app.decorated('EnsureRequestContext', app.chargeFee)],
  ])('a service with %s that outlives a shared transaction', (_, charge) => {
    test.each<[string, (late: Promise<void>) => Promise<unknown>, number | undefined, string]>([
      ['cannot write after another member has thrown', late => Promise.all([late, fail()]), undefined, 'x2 y2'],
      ['cannot write after `splitAfter`', late => late, 100, 'x2 y2'],
      ['can write after the commit', async () => {}, undefined, 'x1 y1'],
    ])('%s', async (_, shared, splitAfter, amounts) => {
      const { unitOfWork } = app.jobs();
      const resumed = gate();
      let late = Promise.resolve();
      const work = async (_unit: unknown, { length }: Message[]) => {
        await (length === 1 ? charge(unitOfWork) : shared((late = resumed.promise.then(() => charge(unitOfWork)))));
      };
      await unitOfWork.consumeBatch(mixed.slice(0, 2), 'billing', work, { splitAfter });
      resumed.resolve();
      await Promise.allSettled([late]);

      expect(await app.amounts()).toBe(amounts);
    });
  });

  const ofTenants = ['x1', 'y1', 'x2', 'y2', 'x3'].map(id => aMessage({ id }));
  const alone = ofTenants.map(({ id }) => id);
  const tenantOf = ({ id }: Message) => id[0]!;
  const chargeEach = async (unit: unknown, messages: Message[]) => {
    record(unit, messages);
    for (const _ of messages) await app.decorated('Transactional', app.chargeFee);
  };

  test.each<[string, unknown, string[], string[]]>([
    ['returns the tenant', tenantOf, ['x1 x2 x3', 'y1 y2'], []],
    ['returns nothing', () => undefined, alone, []],
    ['is missing', undefined, alone, ['batch_limited']],
    ['returns an object', (message: Message) => ({ id: tenantOf(message) }), alone, ['batch_limited']],
    ['rejects', () => Promise.reject(new Error('planned')), alone, ['batch_limited']],
  ])('a batch never mixes the tenants of `requestContext` if `groupBy` %s', async (_, groupBy, batches, events) => {
    const requestContext = ({ message }: UnitRequest, next: () => unknown) => {
      app.select(tenantOf(message!));
      return next();
    };
    const { unitOfWork } = app.jobs({ unitOfWork: { requestContext } });
    await unitOfWork.consumeBatch(ofTenants, 'billing', chargeEach, { groupBy: groupBy as never });

    expect([await app.amounts(), calls, app.events]).toEqual(['x3 y2', batches, events]);
  });

  test("all batches have the caller's tenant at the time of the call", async () => {
    const { unitOfWork } = app.jobs();
    await RequestContext.create(app.em, () => {
      app.select('x');
      const results = unitOfWork.consumeBatch(ofTenants, 'billing', chargeEach, { size: 2 });
      app.select('y');
      return results;
    });

    expect([await app.amounts(), calls]).toEqual(['x5 y0', ['x1 y1', 'x2 y2', 'x3']]);
  });
});
