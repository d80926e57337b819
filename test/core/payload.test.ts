import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineJob } from '../../src/core/job/define-job.ts';
import { InvalidSubmissionError } from '../../src/core/basics/errors.ts';
import { PayloadInvalidError } from '../../src/core/basics/handler-errors.ts';
import type { StandardSchema } from '../../src/core/job/standard-schema.ts';
import { jsonText } from '../../src/core/job/json-text.ts';
import { spawnNode } from '../support/child.ts';
import { randomNumbers } from '../support/random.ts';
import { sendMail } from './builders.ts';
import { forSeeds, Random, resultOrError } from '../support/property.ts';

describe('an oversize payload', () => {
  test('is rejected with its limit in a heap of 256 MB', async () => {
    const program = spawnNode('test/core/oversize-program.ts', [], { NODE_OPTIONS: '--max-old-space-size=256' });

    expect(await program.exited).toEqual({ code: 0, signal: null });
    expect(JSON.parse(program.stdout())).toEqual({
      string: expect.stringContaining('1,000,000 bytes'),
      buffer: expect.stringContaining('1,000,000 bytes'),
      bufferInArray: expect.stringContaining('1,000,000 bytes'),
      bufferAlone: expect.stringContaining('1,000,000 bytes'),
      sharedString: expect.stringContaining('1,000,000 bytes'),
      sharedSubtree: expect.stringContaining('1,000,000 bytes'),
      json: expect.stringContaining('1,000,000 bytes'),
      nesting: expect.stringContaining('1,000 levels'),
      metadata: expect.stringContaining('64 KiB'),
    });
  });

  test('is detected by the exact size of its JSON text', () => {
    const random = randomNumbers(14);
    const leaves = [null, 7, '', 'é"', Buffer.from('abc'), new Date(0), { a: undefined, b: () => 1 }];
    const valueOf = (depth: number): unknown => {
      const members = Array.from({ length: random() * 4 }, () => (depth === 0 ? pick() : valueOf(depth - 1)));
      return random() < 0.5 ? members : Object.fromEntries(members.map((member, index) => [`key${index}`, member]));
    };
    const pick = () => leaves[Math.floor(random() * leaves.length)];

    for (let round = 0; round < 300; round++) {
      const value = valueOf(round % 4);
      const text = JSON.stringify(value);

      expect(jsonText(value, { maxBytes: Buffer.byteLength(text) }).text).toBe(text);
      expect(() => jsonText(value, { maxBytes: Buffer.byteLength(text) - 1 })).toThrow('1,000,000 bytes');
    }
  });
});

describe('a value becomes JSON text', () => {
  test.each<[string, unknown, string]>([
    ['null', null, 'null'],
    ['false', false, 'false'],
    ['a number', -0.5, '-0.5'],
    ['a string', '租户 🏭', '"租户 🏭"'],
    ['an empty text', '', '""'],
    ['a list', [1, 'a', null], '[1,"a",null]'],
    ['an object', { b: 1, a: { c: [] } }, '{"b":1,"a":{"c":[]}}'],
    ['a Date', { at: new Date(0) }, '{"at":"1970-01-01T00:00:00.000Z"}'],
    ['a value with a toJSON', { toJSON: () => 5 }, '5'],
    ['an absent member', { a: undefined, b: 1 }, '{"b":1}'],
    ['a null that was one', { at: null }, '{"at":null}'],
    ['a lone surrogate, escaped', '\ud800', '"\\ud800"'],
    ['NUL, escaped', '\u0000', '"\\u0000"'],
    ['a member called __proto__', JSON.parse('{"__proto__":{"admin":true}}'), '{"__proto__":{"admin":true}}'],
  ])('%s', (_, payload, text) => {
    expect(sendMail.create(payload).payload).toBe(text);
  });

  test.each<[string, unknown, string]>([
    ['undefined', undefined, 'the payload is undefined. For a job without data, pass null'],
    ['a function', () => 1, 'the payload is a function'],
    ['a symbol', Symbol('x'), 'the payload is a symbol'],
    ['a toJSON that returns nothing', { toJSON: () => undefined }, 'the payload is undefined'],
    ['NaN', NaN, 'only finite numbers; the payload is NaN'],
    ['NaN deep inside', { a: [{ amount: NaN }] }, 'only finite numbers; `a[0].amount` is NaN'],
    ['Infinity', [Infinity], 'only finite numbers; `[0]` is Infinity'],
    ['an invalid Date', new Date(NaN), 'only valid Dates; the payload is an invalid Date'],
    ['an invalid Date deep inside', { a: { due: new Date('x') } }, 'only valid Dates; `a.due` is an invalid Date'],
    ['undefined in a list', { lines: [{ at: new Date(0), sku: ['x'] }, { of: { toJSON: () => [1, undefined] } }] }, '`lines[1].of[1]` is undefined'],
    ['a Map', new Map(), 'values that JSON can represent; the payload is an instance of Map'],
    ['a BigInt', { a: 10n }, '`a` is a bigint'],
    ['a cycle', cycle(), '`[0].list` refers to an object that contains it'],
    ['a toJSON that throws', { toJSON: refuse }, 'no `toJSON` that throws'],
    ['a getter that throws', { get a() { return refuse(); } }, 'no `toJSON` that throws'],
    ['a revoked proxy', revoked(), 'no `toJSON` that throws'],
  ])('%s is rejected', (_, payload, rule) => {
    expect(() => sendMail.create(payload)).toThrow(InvalidSubmissionError);
    expect(() => sendMail.create(payload)).toThrow(expect.objectContaining({ field: 'payload', rule: expect.stringContaining(rule) }));
  }); // prettier-ignore

  test('an error thrown during serialisation is kept as the cause', () => {
    expect(() => sendMail.create({ toJSON: refuse })).toThrow(expect.objectContaining({ cause: new Error('no') }));
  });

  test('getters and toJSON run once, when the submission is created', () => {
    let reads = 0;
    const counting = {
      get a() {
        return ++reads;
      },
      b: { toJSON: () => ++reads },
    };

    const submission = sendMail.create(counting);

    expect(reads).toBe(2);
    expect([submission.payload, submission.payload]).toEqual(['{"a":1,"b":2}', '{"a":1,"b":2}']);
    expect(reads).toBe(2);
  });

  test('mutating the object afterwards has no effect', () => {
    const payload = { to: ['ann'] };
    const submission = sendMail.create(payload);

    payload.to.push('bob');

    expect(submission.payload).toBe('{"to":["ann"]}');
  });
});

describe('raw JSON text', () => {
  test.each([
    '9007199254740993',
    '{"n":12345678901234567890.123456789012345678901}',
    '1e400',
    ' { "b" : 1,\n"a":\t2 } ',
    '{"a":1,"a":2}',
    '"\\u0041\\/"',
    '-0',
    'null',
  ])('%s is kept byte for byte', json => {
    expect(sendMail.createFromJson(json).payload).toBe(json);
  });

  test.each<[string, unknown]>([
    ['an empty text', ''],
    ['a single quote', `'a'`],
    ['a trailing comma', '[1,]'],
    ['NaN', 'NaN'],
    ['undefined', 'undefined'],
    ['a comment', '1 // one'],
    ['a byte order mark', '\ufeff1'],
    ['a line break in a string', '"\n"'],
    ['an object', { a: 1 }],
    ['nothing', undefined],
    ['a number', 5],
    ['a String object', new String('5')],
  ])('%s is rejected', (_, json) => {
    const create = () => sendMail.createFromJson(json as string);

    expect(create).toThrow(InvalidSubmissionError);
    expect(create).toThrow(expect.objectContaining({ field: 'payload', rule: 'be a valid JSON string' }));
  });

  test.each<[unknown, RegExp]>([
    ['{"a":1,}', /valid JSON string\. Expected .* at position 7/],
    ['{"password": hunter2, "note": "a long text"}', /valid JSON string\. Unexpected token 'h'\.$/],
    ['[hunter2]', /valid JSON string\. Unexpected token 'h'\.$/],
    ['\ufeff{}', /byte order mark/],
    [{ a: 1 }, /type object: use `create\(\)`/],
  ])('the error for %j says what is wrong, without quoting the payload', (json, message) => {
    expect(() => sendMail.createFromJson(json as string)).toThrow(message);
  });

  test("the parser's error is kept as the cause", () => {
    expect(() => sendMail.createFromJson('[1,]')).toThrow(expect.objectContaining({ cause: expect.any(Error) }));
  });

  test('an unescaped lone surrogate is rejected, as no database would store it', () => {
    expect(() => sendMail.createFromJson('"\ud800"')).toThrow('`payload` must be a well-formed string without NUL');
  });
});

describe('a schema', () => {
  const invoice = defineJob({
    name: 'invoice.send',
    schema: z.object({ id: z.string(), due: z.coerce.date(), copies: z.number().default(1) }),
  });

  test('validates the submitted value, and its input is what is stored', () => {
    expect(invoice.create({ id: 'i-1', due: '2026-12-01' }).payload).toBe('{"id":"i-1","due":"2026-12-01"}');
  });

  test('validates the JSON round trip of the value, as the handler will see it', () => {
    const seen: unknown[] = [];
    const due = new Date(0);

    defineJob({ name: 'a', schema: aSchema(value => (seen.push(value), { value })) }).create({ due });

    expect(seen).toEqual([{ due: due.toJSON() }]);
  });

  test("transforms the stored JSON into the handler's payload", () => {
    expect(invoice.parse('{"id":"i-1","due":"2026-12-01"}')).toEqual({
      id: 'i-1', due: new Date('2026-12-01'), copies: 1,
    }); // prettier-ignore
  });

  test('validates raw JSON text too', () => {
    expect(() => invoice.createFromJson('{"id":1}')).toThrow(expect.objectContaining({ field: 'payload' }));
  });

  test('error names the path of the invalid value', () => {
    expect(() => invoice.create({ id: 1, due: 'soon' } as never)).toThrow(
      /^Invalid submission: `payload` must match the schema of its definition \(id: .+; due: .+\)\.$/,
    );
  });

  test('that expects a Date gets an error that explains JSON strings and names the fix', () => {
    const { create } = defineJob({ name: 'a', schema: z.object({ lines: z.array(z.object({ due: z.date() })) }) });
    const rule = (payload: unknown) => () => create(payload as never);

    expect(rule({ lines: [{ due: new Date(0) }] })).toThrow(/lines\.0\.due: .+\)\. The schema validates the parsed JSON.+`z\.coerce\.date\(\)`\.$/);
    expect(rule({ lines: [{ due: 'soon' }] })).toThrow(/lines\.0\.due: .+\)\.$/);
  }); // prettier-ignore

  test('shows five issues at most', () => {
    const issues = Array.from({ length: 9 }, (_, index) => ({ message: 'wrong', path: ['list', { key: index }] }));
    const definition = defineJob({ name: 'a', schema: aSchema(() => ({ issues })) });

    expect(() => definition.create(1)).toThrow('(list.0: wrong; list.1: wrong; list.2: wrong; list.3: wrong; list.4: wrong)');
  }); // prettier-ignore

  test.each<[string, StandardSchema]>([
    ['that promises', aSchema(async value => ({ value }))],
    ['that promises and breaks it', aSchema(() => Promise.reject(new Error('later')))],
    ['with a promise of another realm', aSchema(() => ({ then: () => {} }) as unknown as Promise<never>)],
    ['of zod with a transform that throws', z.string().transform(text => new URL(text))],
    ['of zod with an asynchronous check', z.string().refine(async () => true)],
  ])('%s is rejected, on submit and before a handler', async (_, schema) => {
    const definition = defineJob({ name: 'a', schema });

    expect(() => definition.create('x' as never)).toThrow(
      expect.objectContaining({ field: 'schema', message: expect.stringMatching(/async.*threw/) }),
    );
    expect(() => definition.parse('"x"')).toThrow(PayloadInvalidError);
  });

  test('that throws has its error as the cause', () => {
    const definition = defineJob({ name: 'a', schema: aSchema(refuse) });
    const cause = new Error('no');

    expect(() => definition.create(1)).toThrow(expect.objectContaining({ code: 'INVALID_SUBMISSION', cause }));
    expect(() => definition.parse('1')).toThrow(expect.objectContaining({ code: 'PAYLOAD_INVALID', cause }));
  });

  test('is not run for an oversize payload', () => {
    const definition = defineJob({ name: 'a', schema: aSchema(refuse) });

    expect(() => definition.create('x'.repeat(1_000_000))).toThrow('1,000,000 bytes');
  });
});

describe('a stored payload', () => {
  test('is parsed when there is no schema', () => {
    expect(sendMail.parse('{"a":[1]}')).toEqual({ a: [1] });
  });

  test('that is no longer valid JSON is invalid', () => {
    expect(() => sendMail.parse('{"a":')).toThrow(PayloadInvalidError);
  });

  test('that fails validation is invalid, and the message has the path', () => {
    const definition = defineJob({ name: 'a', schema: z.object({ id: z.string() }) });

    expect(() => definition.parse('{"id":5}')).toThrow(PayloadInvalidError);
    expect(() => definition.parse('{"id":5}')).toThrow(/^The stored payload does not fit the schema: id: /);
  });

  test('cannot pollute a prototype', () => {
    const parsed = sendMail.parse('{"__proto__":{"admin":true}}') as { admin?: boolean };

    expect(parsed.admin).toBeUndefined();
    expect(Object.getPrototypeOf(parsed)).toBe(Object.getPrototypeOf({}));
  });
});

function refuse(): never {
  throw new Error('no');
}

function cycle(): unknown {
  const list: unknown[] = [];
  list.push({ list });
  return list;
}

function revoked(): object {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  return proxy;
}

function aSchema(validate: StandardSchema['~standard']['validate']): StandardSchema {
  return { '~standard': { version: 1, vendor: 'test', validate } };
}

const payloadText = (value: unknown) => sendMail.create(value).payload;

test('a value gives the same text or error, and runs the same code, with and without the fast path', async () => {
  await forSeeds(3000, random => {
    const seed = random.integer(0, 2 ** 30);
    const limit = random.integer(1, 150);
    const outcomeOf = (serialize: (value: unknown) => unknown, more: object) => {
      const calls: string[] = [];
      const value = { ...more, value: aValue(new Random(seed), calls, 3) };
      return { result: described(resultOrError(() => serialize(value))), calls };
    };

    for (const serialize of [payloadText, (value: unknown) => jsonText(value, { maxBytes: limit })]) {
      expect(outcomeOf(serialize, {})).toEqual(outcomeOf(serialize, forcesReplacer));
    }
  });
});

test.each(['toJSON', 'toISOString'] as const)("the result of a replaced Date's %s is checked", method => {
  const original = Object.getOwnPropertyDescriptor(Date.prototype, method)!;
  Object.defineProperty(Date.prototype, method, { value: () => NaN });
  const result = resultOrError(() => payloadText({ at: new Date(0) }));
  Object.defineProperty(Date.prototype, method, original);

  expect(result).toMatchObject({ rule: 'contain only finite numbers; `at` is NaN' });
});

/** JSON omits a function, but it isn't plain data. As the first property, it ends the inspection at once. */
const forcesReplacer = { omitted: () => {} };

function described(result: unknown): unknown {
  return result instanceof Error ? [result.name, result.message, String(result.cause)] : result;
}

/** @param calls receives an entry each time the value's own code runs */
function aValue(random: Random, calls: string[], depth: number): unknown {
  const member = () => aValue(random, calls, depth - 1);
  const kind = random.integer(0, 15);
  if (kind === 0) {
    return anOddValue(random, calls, depth === 0 ? 1 : member());
  }
  if (depth === 0 || kind < 5) {
    return random.oneOf([null, true, 0, -0, 1e21, -1.5, '', 'é"\n', '\ud800', '\0', '🏭', new Date(7), undefined]);
  }

  const keys = ['a', 'b', '0', '7', '', 'é"', '__proto__', 'constructor', 'length'];
  return kind < 10
    ? random.array(0, 3, member)
    : Object.fromEntries(random.array(0, 3, () => [random.oneOf(keys), member()]));
}

function anOddValue(random: Random, calls: string[], inner: unknown): unknown {
  const called = (name: string) => () => (calls.push(name), inner);
  const getter = { get: called('getter'), enumerable: true };
  const traps = new Proxy({}, { get: (_, trap) => void calls.push(String(trap)) });
  const builtIn = () =>
    random.oneOf<object>([
      new Map(), new Set(), new WeakMap(), new WeakSet(), Promise.resolve(), new Error('no'), /a/, new Uint8Array(2),
      new ArrayBuffer(2), Buffer.from('ab'), Object(Symbol()), Object(NaN), Object(1n), Object('a'), new Date(NaN),
    ]); // prettier-ignore

  return random.oneOf<() => unknown>([
    () => random.oneOf([NaN, Infinity, 1n, Symbol(), () => 1]),
    builtIn,
    () => Object.assign(builtIn(), { inner }),
    () => Object.defineProperty({}, 'a', getter),
    () => Object.defineProperty([1], 0, getter),
    () => Object.defineProperty(random.oneOf([{}, [], new Date(0)]), 'toJSON', { value: called('toJSON') }),
    () => Object.setPrototypeOf(random.oneOf([{}, [], new Date(0)]), { toJSON: called('inherited') }),
    () => Object.setPrototypeOf(random.oneOf([{}, []]), new Proxy({}, traps)),
    () => Object.assign(Object.create(random.oneOf([null, Date.prototype])), { inner }),
    () => new Proxy(random.oneOf([{ inner }, [inner]]), traps),
    () => Array(2),
    () => Object.setPrototypeOf(random.oneOf([{ inner }, Array(1)]), Object.defineProperty({}, 0, getter)),
    () => Array.from({ length: random.integer(90, 110) }).reduce(nested => [nested], inner),
    () => {
      const cycle: unknown[] = [inner];
      return (cycle[1] = cycle);
    },
  ])();
}
