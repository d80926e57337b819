import { expect, test } from '@jest/globals';
import { BoundedLog, logMessageOf, maxLogBytes, parseLog } from '../../src/core/job/log.ts';
import { RandomTexts } from '../dashboard/support/random-texts.ts';

test('a log is bounded ASCII that keeps its first and last lines, and counts the others', () => {
  for (let seed = 1; seed <= 100; seed++) {
    const texts = new RandomTexts(seed);
    const log = new BoundedLog();
    const written = Array.from({ length: 2 * seed }, (_, n) => logMessageOf(texts.text().repeat((n * seed) % 200)));
    written.forEach(message => log.add(1.9e15, message));

    const read = parseLog(1, log.text).map(({ message }) => message);
    const gap = read.findIndex(message => /^\[\d+ lines? dropped\]$/.test(message));
    expect(read).toEqual(gap < 0 ? written : written.toSpliced(gap, parseInt(read[gap]!.slice(1)), read[gap]!));
    expect([read[0], read.at(-1)]).toEqual([written[0], written.at(-1)]);
    expect(log.text).toMatch(/^[ -~\n]+$/);
    expect(log.text.length).toBeLessThanOrEqual(maxLogBytes);
  }
});

test('any value becomes a message', () => {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();

  expect([undefined, null, 1n, Symbol('s'), { a: [1] }, { a: 1n }, proxy].map(logMessageOf)).toEqual([
    'undefined', 'null', '1', 'Symbol(s)', '{"a":[1]}', '{"a":"1"}', '[unprintable value]',
  ]); // prettier-ignore
  expect(logMessageOf(new Error('declined'))).toMatch(/^Error: declined\n +at /);
  expect(logMessageOf('😀'.repeat(1e6))).toBe(`${'😀'.repeat(999)}…`);
});

test('an object that `JSON.stringify()` refuses or empties is logged, without what `toJSON()` hides', () => {
  const user = { hash: 'hidden', toJSON: () => ({ id: 1n }) };
  const value = {
    users: [user, user],
    error: new Error('declined'),
    map: new Map([['ids', new Set([1])]]),
    pdf: Buffer.alloc(5),
    get self(): unknown {
      return value;
    },
    get broken() {
      throw new Error('not loaded');
    },
  };

  expect(JSON.parse(logMessageOf(value))).toEqual({
    users: [{ id: '1' }, { id: '1' }],
    error: 'Error: declined',
    map: { ids: [1] },
    pdf: '[5 bytes]',
    self: '[circular]',
    broken: '[unprintable value]',
  });
});

test.each([
  ['Response', new Response('body')],
  ['Headers', new Headers({ authorization: 'secret' })],
  ['URLSearchParams', new URLSearchParams('a=1')],
  ['RegExp', /a/],
  ['Promise', Promise.resolve()],
  ['Generator', (function* () {})()],
])('a %s is logged as its class, unlike empty data', (name, value) => {
  expect(logMessageOf(value)).toBe(`"[${name}]"`);
  expect(logMessageOf([value, {}, [], new Map(), Object.create(null)])).toBe(`["[${name}]",{},[],{},{}]`);
});

test('only the start of a large object is serialized', () => {
  let calls = 0;
  const row = { toJSON: () => calls++ };

  expect(logMessageOf(Array.from({ length: 10_000 }, () => row))).toMatch(/^\[0,1,2,.*…$/);
  expect(calls).toBe(2000);
});

test('lines that a manual edit has broken are skipped', () => {
  expect(parseLog(2, 'x\nnull\n[1e99,"a"]\n[1,2]\n[5,"ok"]')).toEqual([{ attempt: 2, at: new Date(5), message: 'ok' }]);
});
