import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { prepareValue, storedValue } from '../../src/core/job/stored-value.ts';
import { defineJob, defineMessage, ResultInvalidError, type StandardSchema } from '../../src/index.ts';
import { forSeeds, type Random } from '../support/property.ts';

const untyped = defineJob()({ name: 'a' });
const creators = (schema: StandardSchema) => [
  (payload: unknown) => defineJob({ name: 'a', schema }).create(payload).payload,
  (payload: unknown) => defineMessage({ name: 'a', schema, key: null }).create(payload).content,
];

/** Like Joi or ArkType, it reads every field before it drops some. */
const copying = (schema: z.ZodType): StandardSchema => ({
  '~standard': { version: 1, vendor: 'test', validate: value => schema['~standard'].validate(structuredClone(value)) },
});

describe.each([
  ['zod', (schema: z.ZodType) => schema],
  ['a library that copies its input', copying],
])('create() with %s', (_, wrap) => {
  const id = z.number();
  const user = { id: 1, hash: 'secret' };
  const anyRecord = z.record(z.string(), z.unknown());

  test.each<[string, z.ZodType, unknown]>([
    ['`hash`', z.object({ id }), user],
    ['`hash`', z.object({ id, role: z.string().default('guest') }), user],
    ['`hash`', z.object({ id }).transform(({ id }) => ({ userId: id })), user],
    ['`users[1].hash`', z.object({ users: z.array(z.object({ id })) }), { users: [{ id: 2 }, user] }],
    ['`a.hash`, `b.hash`', z.record(z.string(), z.object({ id })), { a: user, b: user }],
    ['`hash`', z.union([z.object({ id, hash: z.string(), role: z.string() }), z.object({ id })]), user],
    ['`constructor`', z.object({ id }), { id: 1, constructor: 'secret' }],
  ])('refuses the dropped field %s, without its value (%#)', (name, schema, payload) => {
    for (const create of creators(wrap(schema))) {
      expect(() => create(payload)).toThrow(`the schema drops ${name}. Pass only`);
      expect(() => create(payload)).not.toThrow('secret');
    }
  });

  test.each<[string, z.ZodType, unknown]>([
    ['a loose object', z.looseObject({ id }), user],
    ['an undeclared field that is undefined', z.object({ id }), { id: 1, hash: undefined }],
    ['a renamed field', z.object({ id: id.optional() }).transform(({ id }) => ({ userId: id })), { id: 1 }],
    ['a field that a transform drops', z.object({ id }).transform(() => ({})), { id: 1 }],
    ['a renamed default', z.object({ a: z.boolean().default(false) }).transform(p => ({ b: p.a })), { a: false }],
    ['a renamed null', z.object({ a: z.string().nullish() }).transform(p => ({ b: p.a ?? null })), { a: null }],
    ['a record that becomes an instance', anyRecord.transform(r => new WeakRef(r)), { alice: 1 }],
    ['a filtered array', z.array(z.looseObject({ id })).transform(all => all.slice(1)), [user, { id: 2 }]],
    ['a primitive output', z.object({ id }).transform(({ id }) => id), { id: 1 }],
  ])('stores %s as given', (_, schema, payload) => {
    for (const create of creators(wrap(schema))) expect(create(payload)).toBe(JSON.stringify(payload));
  });
});

test('a dropped field is refused after payloads whose fields were only renamed', () => {
  const schema = z.object({ id: z.number(), of: z.object({}) }).transform(({ id, of }) => ({ userId: id, of }));
  const { create } = defineJob({ name: 'a', schema });
  create({ id: 1, of: {} });

  expect(() => create({ id: 1, of: { id: 2 } } as never)).toThrow('drops `of.id`.');
});

test('a dropped field is refused beside a default that differs each time', () => {
  const schema = z.object({ token: z.number().default(Math.random) });

  expect(() => defineJob({ name: 'a', schema }).create({ hash: 1 } as never)).toThrow('`hash`');
});

test("a dropped field is accepted by createFromJson(), and by a failure job's schema", () => {
  const narrow = defineJob({ name: 'narrow', schema: z.object({}), limit: { concurrency: 1 } });
  const wide = defineJob({ name: 'wide', schema: z.object({ id: z.number() }), onFailure: narrow as never });

  expect([narrow.createFromJson('{"id":1}').payload, wide.create({ id: 1 }).payload]).toEqual(['{"id":1}', '{"id":1}']);
});

class Money {
  readonly currency = 'EUR';
  readonly #cents = 1250;
  get cents(): number {
    return this.#cents;
  }
}

const lostObjects = (): unknown[] => [
  new Set([1]), new Map(), new Money(), new URLSearchParams('a=1'), new Map().keys(), new Response('a'), /a/,
  Object.assign(new Error('no'), { code: 1 }), new Uint8Array(1), Promise.resolve(),
]; // prettier-ignore

test('an instance with public fields, or of an empty class, is data', () => {
  class Cleared {}
  class Filter {
    readonly state = undefined;
    isEmpty(): boolean {
      return this.state === undefined;
    }
  }

  expect(untyped.create([new Cleared(), new Filter(), new URL('a:b')]).payload).toBe('[{},{},"a:b"]');
});

describe('an integer beyond 2^53', () => {
  test('is a bigint if a number would change it, and is stored again exactly', () => {
    const json = '{"id":9007199254740993,"ids":[-12345678901234567890123],"text":"9007199254740993"}';
    const payload = defineMessage()({ name: 'a', key: null }).parse(json);

    expect(payload).toEqual({ id: 9007199254740993n, ids: [-12345678901234567890123n], text: '9007199254740993' });
    expect([untyped.parse(json), untyped.create(payload).payload]).toEqual([payload, json]);
  });

  test('keeps its type, although JavaScript writes a number with the digits of a bigint', () => {
    const payload = { id: 1152921504606847000n, wei: -(10n ** 20n), sizes: [2 ** 60, -1e20, 2 ** 53] };

    expect(untyped.parse(untyped.create(payload).payload)).toEqual(payload);
    expect(untyped.parse('1152921504606847000')).toBe(1152921504606847000n);
  });

  test("is a number in a step's value that JSON.stringify() has written", () => {
    expect(storedValue(JSON.stringify({ size: 1e20 }), 's')).toEqual({ size: 1e20 });
  });

  test('is never turned into another bigint', () => {
    const { parse } = defineJob({ name: 'a', schema: z.tuple([z.coerce.bigint(), z.number()]) });

    expect(() => parse('[1152921504606847000,100000000000000000000]')).toThrow('does not fit');
    expect(parse('[1152921504606847001,100000000000000000000]')).toEqual([1152921504606847001n, 1e20]);
  });

  test('is a number if the schema wants one, and JavaScript may have written it', () => {
    const parse = (schema: z.ZodType) => defineJob({ name: 'a', schema }).parse('1152921504606847000');

    expect([parse(z.number()), parse(z.unknown())]).toEqual([2 ** 60, 1152921504606847000n]);
    expect([parse(z.bigint()), parse(z.coerce.bigint())]).toEqual([1152921504606847000n, 1152921504606847000n]);
  });
});

test('a small bigint needs a schema that restores it', () => {
  expect(() => untyped.create({ lines: [{ ledgerId: 7n }] })).toThrow('`lines[0].ledgerId` is a bigint');
  expect(creators(z.coerce.bigint()).map(create => create(7n))).toEqual(['7', '7']);
});

test.each<[string, () => unknown]>([
  ['id', () => untyped.create({}, { id: `a-${undefined}` })],
  ['dedupe.key', () => untyped.create({}, { dedupe: { key: `a:${undefined}` } })],
  ['limit.key', () => defineJob()({ name: 'a', limit: { concurrency: 1, key: () => `${undefined}` } }).create({})],
  ['id', () => defineMessage()({ name: 'a', key: null }).create({}, { id: `a-${undefined}` })],
])('`undefined` in %s is refused (%#)', (field, create) => {
  expect(create).toThrow(expect.objectContaining({ field, message: expect.stringContaining('flush first') }));
});

test('an id may have the word "undefined" from its payload', () => {
  expect(untyped.create({ user: 'undefined' }, { id: 'greet-undefined' }).id).toBe('greet-undefined');
});

test('a value is read as it was given, or its lost part is refused by name or throws when it is read', async () => {
  await forSeeds(500, random => {
    const tree = aTree(random, 3);
    for (const kind of ['payload', 'result', 'signal', 'cursor', 'transactionalStep', 'effect'] as const) {
      const { text } = prepareValue(tree, kind);
      expect(kind === 'payload' ? untyped.parse(text) : storedValue(text, 's')).toEqual(tree);
    }

    const lost = random.oneOf([...lostObjects(), NaN, 1n, new Date(NaN)]);
    const value = { tree, list: [tree, { lost }] };
    expect(() => prepareValue(value, random.oneOf(['payload', 'result', 'signal']))).toThrow('`list[1].lost` is ');

    const read = storedValue(prepareValue(value, 'effect').text, 's') as { list: [unknown, { lost: { size: 0 } }] };
    expect(read.list[0]).toEqual(tree);
    expect(() => read.list[1].lost.size).toThrow(ResultInvalidError);
    expect(() => ({ ...read.list[1].lost })).toThrow('`list[1].lost` in the value of "s"');
    expect(() => prepareValue(read, 'payload')).toThrow(expect.objectContaining({ field: 'payload' }));
  });
});

function aTree(random: Random, depth: number): unknown {
  const member = () => aTree(random, depth - 1);
  if (depth > 0 && random.chance(0.7)) {
    const keys = ['a', 'id', '0', '', 'é"', '__proto__', 'constructor'];
    return random.chance(0.5)
      ? random.array(0, 3, member)
      : Object.fromEntries(random.array(0, 3, () => [random.oneOf(keys), member()]));
  }

  const number = (random.integer(1, 1e9) / 7) * 10 ** random.integer(-25, 25);
  const bigint = 10n ** BigInt(random.integer(18, 30)) + random.oneOf([0n, 1n]);
  return random.oneOf([null, true, number, -number, bigint, -bigint, '', '"~lost":', '\ud800\0', String(bigint)]);
}
