import { describe, expect, test } from '@jest/globals';
import { inspect } from 'node:util';
import { z } from 'zod';
import { publicationOf } from '../../src/core/messages/publication.ts';
import { defineJob, defineMessage, type Message, type OutboxOptions } from '../../src/index.ts';
import { forSeeds } from '../support/property.ts';

const name = 'order.placed';
const schema = z.object({ orderId: z.number() });
const mail = defineJob({ name: 'mail', schema });
const placed = defineMessage({ name, schema, key: ({ orderId }) => `order:${orderId}`, subscribers: [mail] });
const untyped = (options: object = {}) => defineMessage()({ name, key: null, ...options });
const published = (message: unknown, options?: OutboxOptions) => publicationOf(message as Message, options, x => x);
const error = (fields: object, text = '') =>
  expect.objectContaining({ ...fields, message: expect.stringContaining(text) });

test.each<[string, object, string]>([
  ['name', { name: '' }, '1 to 255'],
  ['version', { version: 2 }, '1 to 64'],
  ['key', { key: undefined }, 'null for no order'],
  ['key', { key: 'order' }, 'function'],
  ['key', { key: async () => 'order' }, 'synchronous'],
  ['key', { local: true }, '`limit`'],
  ['local', { local: 'yes' }, 'boolean'],
  ['subscribers', { subscribers: mail }, 'array'],
  ['subscribers', { subscribers: [undefined] }, 'circular import'],
  ['subscribers', { subscribers: [placed] }, 'job or workflow'],
  ['subscribers', { subscribers: [mail, defineJob()({ name: 'mail', version: '2' })] }, 'only once'],
  ['subscribers', { subscribers: [mail, defineJob()({ name: 'send', from: { mail: {} } })] }, 'only once'],
  ['subscriber', { subscriber: [mail] }, '`subscribers`'],
])('defineMessage() refuses an invalid `%s` (%#)', (option, options, text) => {
  expect(() => untyped(options)).toThrow(error({ code: 'INVALID_OPTION', option }, text));
});

test('defineMessage() without a schema names the form that needs none', () => {
  expect(() => defineMessage({ name, key: null } as never)).toThrow('`defineMessage<T>()({ … })`');
});

describe('create()', () => {
  test('generates the id, and serializes the payload at once', () => {
    const payload = { orderId: 1 };
    const message = placed.create(payload);
    payload.orderId = 2;

    expect(message).toMatchObject({
      id: expect.stringMatching(/^\w{8}-\w{4}-7/),
      name,
      version: '1',
      content: '{"orderId":1}',
      payload: { orderId: 1 },
    });
  });

  test("gives messages that tests can compare, and logs can print without the subscribers' definitions", () => {
    const message = placed.create({ orderId: 1 });

    expect(message).toEqual(placed.create({ orderId: 1 }, { id: message.id }));
    expect(inspect(message, { depth: null })).not.toContain('mail');
  });

  test("takes an event class, which the schema's transform restores", () => {
    class Placed {
      orderId = 1;
    }
    const event = defineMessage({ name, key: null, schema: schema.transform(x => Object.assign(new Placed(), x)) });

    expect(event.parse(event.create(new Placed()).content)).toStrictEqual(new Placed());
  });

  test.each<[string, string, () => unknown]>([
    ['payload', 'orderId', () => placed.create({ orderId: '1' } as never)],
    ['payload', '`ids` is an instance of Set', () => untyped().create({ ids: new Set() })],
    ['payload', '1,000,000 bytes', () => untyped().create('x'.repeat(1_000_000))],
    ['key', 'addAndFlush()', () => untyped({ key: (x: { id: 1 }) => `order:${x.id}` }).create({})],
    ['key', '42', () => untyped({ key: () => 42 }).create({})],
    ['key', 'threw', () => untyped({ key: JSON.parse }).create({})],
    ['id', '255', () => untyped().create({}, { id: '' })],
    ['scope', 'null', () => untyped().create({}, { scope: null as never })],
    ['delay', 'Unknown option', () => untyped().create({}, { delay: 1 } as never)],
  ])('refuses an invalid `%s`: %s', (field, text, create) => {
    expect(create).toThrow(error({ code: 'INVALID_MESSAGE', field }, text));
    expect(create).toThrow(/^Invalid message 'order.placed': (?!.*(submission|subject))/);
  });
});

describe('parse()', () => {
  test("ignores a publisher's byte order mark", () => {
    expect(placed.parse('\ufeff{"orderId":1}')).toEqual({ orderId: 1 });
  });

  test('returns a valid payload or throws a typed error, whatever the damage', async () => {
    await forSeeds(300, random => {
      const damaged = (each: string) =>
        random.chance(0.05) ? random.oneOf(['', '"', '\0', '\ud800', '7', '{']) : each;
      const content = '{"orderId":42}'.replace(/./g, damaged);
      let outcome: unknown;
      try {
        outcome = typeof placed.parse(content).orderId;
      } catch (thrown) {
        outcome = (thrown as { code: string }).code;
      }

      expect(['number', 'PAYLOAD_INVALID']).toContain(outcome);
    });
  });
});

describe('adding a message', () => {
  const message = placed.create({ orderId: 1 }, { id: 'm', scope: 'acme' });

  test.each([
    [{}, 'order:1'],
    [{ key: undefined as never }, 'order:1'],
    [{ key: 'other' }, 'other'],
    [{ key: null }, null],
  ])('with %p gives the key %p', (options, key) => {
    expect(published(message, options).row?.key).toBe(key);
  });

  test('takes the id, the key and the payload from a spread copy', () => {
    expect(published({ ...message, id: 'copy', content: '{"orderId":2}' })).toMatchObject({
      row: { id: 'copy', key: 'order:2' },
      jobs: [{ id: 'copy:mail', scope: 'acme', payload: '{"orderId":2}' }],
    });
    expect(() => published({ ...message, content: '{}' })).toThrow(error({ code: 'INVALID_MESSAGE' }, 'orderId'));
  });

  const withPrototypes = (value: unknown): unknown =>
    typeof value === 'object'
      ? Object.setPrototypeOf(
          Object.fromEntries(Object.entries(value!).map(([key, x]) => [key, withPrototypes(x)])),
          Object.getPrototypeOf(value),
        )
      : value;
  test.each([JSON.parse(JSON.stringify(message)), structuredClone(message), withPrototypes(message)])(
    'refuses a deep copy, which has lost its key and subscribers (%#)',
    copy => {
      expect(() => published(copy)).toThrow(error({ code: 'INVALID_MESSAGE' }, '`create(payload, { id })`'));
    },
  );

  test.each(['with space', 'größe', 'x'.repeat(255)])('hashes a job id that would be invalid (%#)', id => {
    expect(published({ ...message, id }).jobs).toMatchObject([
      { id: expect.stringMatching(/^[\da-f]{64}$/), metadata: { messageId: id } },
    ]);
  });

  test('refuses the options of a local message', () => {
    const local = defineMessage()({ name, local: true }).create({});

    expect(published(local, {}).row).toBeNull();
    expect(() => published(local, { key: 'k' })).toThrow(error({ code: 'INVALID_MESSAGE', field: 'options' }));
  });

  test.each([
    ['`definition.create(payload)`', placed],
    ['`stage()`', mail.create({ orderId: 1 })],
    ['one message per call', [message]],
  ])('advises %s for a value that is no message', (advice, value) => {
    expect(() => published(value)).toThrow(error({ code: 'INVALID_MESSAGE' }, advice));
  });
});
