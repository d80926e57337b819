import { describe, expect, test } from '@jest/globals';
import { compacted, indented, valuesIn } from '../../src/core/redaction/json-text.ts';

/** Values that a parse and stringify round trip may change. */
const texts = [
  'null', '-0', '-1.5E-10', '123456789012345678901234567890', '1e999', '""', '"\\u0000\\ud83d\\ude00\\/"', '"\\ud800"', '[]', '{}', '[[]]',
  '{"a":1,"a":2}', '{"":0}', '{"b":1,"a":{"2":[],"1":{}}}', '[1,[2,{"x":[3]}],"],}{:\\""]', '{"é\\n":"\u2028"}', '"\\\\"', '["\\\\",1]',
]; // prettier-ignore

test.each(texts)('%s is indented and compacted again, byte for byte', text => {
  expect(compacted(indented(text))).toBe(text);
  expect(compacted(text)).toBe(text);
  expect(JSON.parse(indented(text))).toEqual(JSON.parse(text));
});

test.each(texts)('the values of %s are those that a parser finds', text => {
  const values = [...valuesIn(text)];

  expect(values.at(-1)).toEqual({ path: '', key: null, start: 0, end: text.length });
  for (const { path, start, end } of values.filter(({ path }) => isLast(path, values))) {
    expect(JSON.parse(text.slice(start, end))).toEqual(valueAt(JSON.parse(text), path));
  }
});

test('values are put on their own lines', () => {
  expect(indented('{"a":[1,2],"b":{},"c":[]}')).toBe('{\n  "a": [\n    1,\n    2\n  ],\n  "b": {},\n  "c": []\n}');
});

describe('JSON made only of brackets', () => {
  const deep = '['.repeat(200_000) + ']'.repeat(200_000);

  test('exhausts neither stack nor memory', () => {
    expect(indented(deep).length).toBeLessThan(50_000_000);
    expect([...valuesIn(deep)]).toHaveLength(200_000);
  });
});

/** A parser keeps the last of repeated keys. */
function isLast(path: string, values: ReadonlyArray<{ readonly path: string }>): boolean {
  return values.filter(value => value.path === path).length === 1;
}

function valueAt(value: unknown, path: string): unknown {
  return path
    .split('/')
    .slice(1)
    .map(step => step.replaceAll('~1', '/').replaceAll('~0', '~'))
    .reduce((inner, step) => (inner as Record<string, unknown>)[step], value);
}
