import { expect, test } from '@jest/globals';
import { isPlainData, jsonText, payloadText } from '../../src/core/job/payload.ts';
import { forSeeds, Random, resultOrError } from '../support/property.ts';

const maxBytes = 1_000_000;

test('a value gives the same text or error, and runs the same code, with and without the fast path', async () => {
  let plain = 0;

  await forSeeds(3000, random => {
    const seed = random.integer(0, 2 ** 30);
    const limit = random.integer(1, 150);
    const outcomeOf = (serialize: (value: unknown) => unknown, more: object) => {
      const calls: string[] = [];
      const value = { ...more, value: aValue(new Random(seed), calls, 3) };
      return { result: described(resultOrError(() => serialize(value))), calls };
    };

    for (const serialize of [payloadText, (value: unknown) => jsonText(value, limit)]) {
      expect(outcomeOf(serialize, {})).toEqual(outcomeOf(serialize, forcesReplacer));
    }
    plain += Number(isPlainData(aValue(new Random(seed), [], 3), maxBytes));
  });

  expect(isPlainData(forcesReplacer, maxBytes)).toBe(false);
  expect(plain).toBeGreaterThan(1000);
  expect(plain).toBeLessThan(2500);
});

test('typical payloads take the fast path', () => {
  const order = { id: 'o-1', note: undefined, at: new Date(0), lines: [{ price: 1.5, isGift: false, tag: null }] };

  class Address {
    city = 'Brno';
  }

  expect(isPlainData([order, new Address(), Object.create(null)], maxBytes)).toBe(true);
});

test('the inspection of a shared object ends at the size limit, even if all its properties are omitted', () => {
  const omitted = Object.fromEntries(Array.from({ length: 100 }, (_, index) => [index, undefined]));

  expect(isPlainData(Array(100).fill(omitted), 1000)).toBe(false);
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
    () => Object.setPrototypeOf(Object.assign(builtIn(), { inner }), random.oneOf([Object.prototype, null])),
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
