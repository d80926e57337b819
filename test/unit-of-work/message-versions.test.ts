import { beforeAll, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import {
  defineMessage,
  messageBatchHandler,
  messageHandler,
  PermanentError,
  routeMessages,
  type Jobs,
  type Message,
  type Unit,
} from '../../src/index.ts';
import { readDocument } from '../../src/transports/read-document.ts';
import { definedKeyOf, mayShareMessages } from '../../src/unit-of-work/message-handlers.ts';
import { forEachDriver } from '../support/orm.ts';
import { useApplication } from './application.ts';
import { aMessage, outboxOf, Payment, receiptOf, type Em } from './world.ts';

const narrow = defineMessage({ name: 'paid', schema: z.object({ cents: z.number().max(5) }), key: null });
const wide = defineMessage({ name: 'paid', schema: z.object({ cents: z.number() }), key: null });
const current = defineMessage({
  name: 'paid',
  version: '2',
  schema: z.object({ order: z.string(), cents: z.string().transform(Number) }),
  key: ({ order }) => `order:${order}`,
  from: {
    '1': (old: { cents: number }) => ({ order: 'a', cents: old.cents.toFixed() }),
    charged: { '3': (old: { euros: number }) => ({ order: 'b', cents: String(old.euros * 100) }) },
  },
});

const pay = (unit: Unit<Em>, { id, payload }: { id: string; payload: { cents: number } }) =>
  void unit.em.persist(new Payment(id, payload.cents));
const [onNarrow, onWide, onCurrent] = [
  messageHandler(narrow, pay),
  messageHandler(wide, pay),
  messageHandler(current, pay),
];
const paid = (fields: Partial<Message> = {}) =>
  aMessage({ id: 'm', name: 'paid', version: '1', content: '{"cents":7}', ...fields });
const charged = (fields: Partial<Message> = {}) =>
  paid({ name: 'charged', version: '3', content: '\ufeff{"euros":2}', ...fields });

forEachDriver(driver => {
  const app = useApplication(driver);
  let jobs: Jobs<Em>;

  beforeAll(() => {
    jobs = app.jobs({ unitOfWork: { maxFailures: 0 } });
  });

  type Work = (unit: Unit<Em>) => Promise<void>;
  const outcomes = async (message: Message, ...releases: Work[]) => {
    const all = [];
    for (const work of releases) all.push((await jobs.unitOfWork.consume(message, 'billing', work)).outcome);
    return all;
  };

  describe('a redelivered dead letter', () => {
    test.each<[string, Message, Work]>([
      ['a wider schema', paid(), onWide],
      ['a wrapped handler', paid(), unit => onWide(unit, paid())],
      ['a handler of its version', paid({ version: '2', content: '{"order":"a","cents":"7"}' }), onCurrent],
      ['a router that converts its name', charged({ content: '{"euros":0.07}' }), routeMessages([onCurrent])],
    ])('takes effect once with %s', async (_, message, next) => {
      expect(await outcomes(message, onNarrow, onNarrow, next, onNarrow, next)).toEqual([
        ...['dead_lettered', 'dead_lettered'],
        ...['processed', 'already_processed', 'already_processed'],
      ]);
      expect((await jobs.inbox.list()).messages).toEqual([]);
      expect(await app.amounts()).toMatch(/^m7/);
    });

    test('is not tried again by the release that refused it, nor dropped by `otherwise`', async () => {
      await outcomes(charged(), onNarrow);
      const before = await receiptOf(app, 'm');

      await outcomes(charged(), onNarrow, routeMessages([onNarrow], { otherwise: () => {} }));
      expect(await receiptOf(app, 'm')).toEqual(before);
    });

    test('takes effect in `consumeBatch()`', async () => {
      const batch = [paid(), paid({ id: 'n', content: '{"cents":1}' })];
      const consume = async (definition: typeof wide) => {
        const handler = messageBatchHandler(definition, {}, (unit: Unit<Em>, all) => all.forEach(x => pay(unit, x)));
        return (await jobs.unitOfWork.consumeBatch(batch, 'billing', handler)).map(({ outcome }) => outcome);
      };

      expect(await consume(narrow)).toEqual(['dead_lettered', 'processed']);
      expect(await consume(wide)).toEqual(['processed', 'already_processed']);
    });

    test.each<[string, Work]>([
      ['an error', messageHandler(wide, () => Promise.reject(new Error('down')))],
      ['a `PermanentError`', messageHandler(wide, () => Promise.reject(new PermanentError('declined')))],
      ['the refusal of a nested handler', messageHandler(wide, (unit: Unit<Em>, message) => onNarrow(unit, message))],
    ])('stays dead if its handler has thrown %s', async (_, failing) => {
      expect(await outcomes(paid(), failing, onWide)).toEqual(['dead_lettered', 'dead_lettered']);
    });

    test.each<[string, Message, Work, string]>([
      [
        'takes effect if its version was unknown',
        paid({ version: '2', content: '{"order":"a","cents":"7"}' }),
        onWide,
        'processed',
      ],
      ['takes effect if its name was unknown', charged(), routeMessages([onWide]), 'processed'],
      ['stays dead if it was accepted', paid(), onWide, 'dead_lettered'],
      [
        'stays dead if `otherwise` would have taken it',
        charged(),
        routeMessages([], { otherwise: () => {} }),
        'dead_lettered',
      ],
    ])('whose `requestContext` has thrown %s', async (_, message, older, outcome) => {
      const requestContext = () => Promise.reject(new PermanentError('no tenant'));
      const first = await app.jobs({ unitOfWork: { requestContext } }).unitOfWork.consume(message, 'billing', older);

      expect([first.outcome, ...(await outcomes(message, onCurrent))]).toEqual(['dead_lettered', outcome]);
    });

    test('stays discarded', async () => {
      await outcomes(paid(), onNarrow);
      await jobs.inbox.discard({ consumers: ['billing'] }, { limit: 'all' });

      expect(await outcomes(paid(), onWide)).toEqual(['already_processed']);
      expect(await app.amounts()).toBe('x0 y0');
    });
  });

  describe('a definition with `from`', () => {
    test.each([
      [paid(), 'm7'],
      [charged(), 'm200'],
    ])('serves %j, and the older release skips the redelivery', async (message, row) => {
      expect(await outcomes(message, onCurrent, onWide)).toEqual(['processed', 'already_processed']);
      expect(await app.amounts()).toBe(`${row} x0 y0`);
    });

    test("converts content beyond the size of a job's payload", async () => {
      const large = defineMessage()({ name: 'paid', version: '2', key: null, from: { '1': old => old } });
      const message = paid({ content: JSON.stringify('x'.repeat(1_100_000)) });

      expect(
        await outcomes(
          message,
          messageHandler(large, () => {}),
        ),
      ).toEqual(['processed']);
    });

    test('converts only the payload', async () => {
      let received: unknown;
      await outcomes(
        charged(),
        messageHandler(current, (_, message) => void (received = message)),
      );

      expect(received).toEqual({ ...charged(), payload: { order: 'b', cents: 200 } });
    });

    test('refuses a message whose conversion throws, until a corrected one accepts it', async () => {
      const message = paid({ content: '{"cents":"7"}' });
      const corrected = defineMessage<{ cents: number }>()({
        name: 'paid',
        version: '2',
        key: null,
        from: { '1': (old: { cents: string }) => ({ cents: Number(old.cents) }) },
      });

      expect(await outcomes(message, onCurrent, messageHandler(corrected, pay))).toEqual([
        'dead_lettered',
        'processed',
      ]);
    });

    test.each([
      ['before', (exact: typeof onWide) => [exact, onCurrent]],
      ['after', (exact: typeof onWide) => [onCurrent, exact]],
    ])('loses to an exact handler that is listed %s it', async (_, listed) => {
      const exact = messageHandler(wide, (unit: Unit<Em>) => void unit.em.persist(new Payment('exact')));
      await outcomes(paid(), routeMessages(listed(exact)));

      expect(await app.amounts()).toBe('exact1 x0 y0');
    });

    test('keeps an unknown version of a former name from `otherwise`', async () => {
      await outcomes(charged({ version: '4' }), routeMessages([onCurrent], { otherwise: () => {} }));

      expect((await receiptOf(app, 'm')).lastError).toMatch(/'charged@4'.*only version '3'/);
    });

    test('adds nothing for an id that the older release has added with the same payload', async () => {
      const add = (message: Message) => jobs.unitOfWork.execute(async unit => unit.outbox.add(message));
      await add(wide.create({ cents: 7 }, { id: 'm' }));
      await add(current.create({ cents: '7', order: 'a' }, { id: 'm' }));

      await expect(add(current.create({ order: 'a', cents: '8' }, { id: 'm' }))).rejects.toMatchObject({
        code: 'MESSAGE_CONTRACT',
      });
      expect(await outboxOf(app, 'm')).toMatchObject({ version: '1' });
    });

    test('keeps a renamed message from the `otherwise` of a receiver of its former name', async () => {
      await jobs.unitOfWork.execute(async unit =>
        unit.outbox.add(current.create({ order: 'a', cents: '7' }, { id: 'm' })),
      );
      const message = readDocument((await outboxOf(app, 'm')).document);
      const onCharged = messageHandler(defineMessage()({ name: 'charged', version: '3', key: null }), () => {});
      const older = routeMessages([onCharged], { otherwise: () => {} });

      expect(await outcomes(message, older, routeMessages([onCharged], { otherwise: onCurrent }))).toEqual([
        'dead_lettered',
        'processed',
      ]);
      expect(await outcomes({ ...message, id: 'n' }, routeMessages([], { otherwise: () => {} }))).toEqual([
        'processed',
      ]);
    });

    test('keeps the former names of a message that is forwarded', async () => {
      const sent = { id: 'm', name: 'paid', version: '1', content: '{}', names: ['paid', 'charged'] };
      await jobs.unitOfWork.execute(async unit => {
        unit.outbox.add({ ...sent, id: 'forwarded' });
        unit.outbox.add({ ...sent, id: 'derived', name: 'charged' });
      });

      expect(readDocument((await outboxOf(app, 'forwarded')).document)).toEqual({ ...sent, id: 'forwarded' });
      expect(readDocument((await outboxOf(app, 'derived')).document)).not.toHaveProperty('names');
    });

    test('adds nothing for an id that a release with other former names has added', async () => {
      const created = current.create({ order: 'a', cents: '7' }, { id: 'm' });
      const add = (message: Message) => jobs.unitOfWork.execute(async unit => unit.outbox.add(message));
      await add(created);
      await add(paid({ version: '2', content: created.content }));

      await expect(add(paid({ version: '2' }))).rejects.toMatchObject({ code: 'MESSAGE_CONTRACT' });
    });

    test('gives one batch all versions and names', async () => {
      const batches: number[][] = [];
      const handler = messageBatchHandler(current, {}, (_: Unit<Em>, all) => {
        batches.push(all.map(({ payload }) => payload.cents));
      });
      const messages = [paid(), charged({ id: 'n' }), current.create({ order: 'c', cents: '1' })];
      await jobs.unitOfWork.consumeBatch(messages, 'billing', routeMessages([handler]));

      expect(batches).toEqual([[7, 200, 1]]);
    });
  });
});

test('a converted message has the key of its converted payload', () => {
  const router = routeMessages([onCurrent]);

  expect([paid(), charged()].map(message => definedKeyOf(router, message))).toEqual(['order:a', 'order:b']);
});

test('a handler may share messages with one whose version it converts', () => {
  expect(mayShareMessages(onCurrent, onWide)).toBe(true);
});

test('a router refuses two conversions of one version, unless that has its own handler', () => {
  const next = messageHandler(
    defineMessage()({ name: 'paid', version: '3', key: null, from: { '1': x => x } }),
    () => {},
  );

  expect(() => routeMessages([onCurrent, next])).toThrow(/convert each name and version only once.*paid@1/);
  expect(() => routeMessages([onCurrent, next, onWide])).not.toThrow();
});

test("a conversion must return the schema's input", () => {
  // @ts-expect-error `cents` is a number
  defineMessage({ name: 'paid', version: '2', key: null, schema: z.object({ cents: z.number() }), from: { '1': () => ({ cents: '1' }) } }); // prettier-ignore
});
