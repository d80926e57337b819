import { expect, test } from '@jest/globals';
import { durationMs, type Duration } from '../../src/core/basics/duration.ts';
import { InvalidOptionError } from '../../src/core/basics/errors.ts';
import { forSeeds, resultOrError } from '../support/property.ts';

const hundredYearsMs = 36_525 * 86_400_000;

test.each<[Duration, number]>([
  [0, 0],
  [1500, 1500],
  [0.5, 0.5],
  ['0s', 0],
  ['250ms', 250],
  ['1.5s', 1500],
  ['30s', 30_000],
  ['5m', 300_000],
  ['2h', 7_200_000],
  ['1d', 86_400_000],
  ['36525d', hundredYearsMs],
  [hundredYearsMs, hundredYearsMs],
])('%p is %d ms', (duration, ms) => {
  expect(durationMs(duration, 'timeout')).toBe(ms);
});

test.each([
  -1,
  NaN,
  Infinity,
  hundredYearsMs + 1,
  '36525.1d',
  '-5s',
  '1e3ms',
  '.5s',
  '5',
  '5 s',
  ' 5s',
  '5s ',
  '5S',
  '30 parsecs',
  '',
  null,
  undefined,
  true,
  10n,
  [5],
  { ms: 5 },
  new Date(0),
  Object.create(null),
  Symbol('5s'),
])('%p is not a duration, and the error names the option', duration => {
  const read = () => durationMs(duration as Duration, 'timeout');

  expect(read).toThrow(InvalidOptionError);
  expect(read).toThrow(/^Invalid option: `timeout` must be milliseconds or a number with a unit such as '30s', up/);
});

test('a number of days that overflows is not a duration', () => {
  expect(() => durationMs(`${'9'.repeat(400)}d` as Duration, 'timeout')).toThrow(InvalidOptionError);
});

/** Each unit as a multiple of the next smaller one. */
const conversions = [
  ['s', 1000, 'ms'],
  ['m', 60, 's'],
  ['h', 60, 'm'],
  ['d', 24, 'h'],
] as const;

test('any amount of a unit equals its conversion to the next smaller unit', () => {
  return forSeeds(300, random => {
    const [unit, factor, smaller] = random.oneOf(conversions);
    const thousandths = random.integer(0, 36_525_000);
    const ms = durationMs(`${thousandths / 1000}${unit}`, 'timeout');

    expect(ms).toBeCloseTo(durationMs(`${(thousandths * factor) / 1000}${smaller}`, 'timeout'), 2);
    expect(durationMs(`${ms}ms`, 'timeout')).toBe(ms);
  });
});

test('a mistyped duration throws InvalidOptionError, unless it is still a decimal number and a unit', () => {
  const pieces = [...'05.,-+e_ \nsmhdS٣', 'ms', '0x', 'Infinity'];
  const isDigits = (text: string) => text !== '' && [...text].every(character => '0123456789'.includes(character));

  return forSeeds(500, random => {
    const units = ['ms', 's', 'm', 'h', 'd'];
    const text = random.mutate(`${random.oneOf(['7', '30', '1.5', '0.25'])}${random.oneOf(units)}`, pieces);
    const unit = units.find(unit => text.endsWith(unit));
    const parts = unit === undefined ? [''] : text.slice(0, -unit.length).split('.');
    const isValid = parts.length <= 2 && parts.every(isDigits);

    expect({ text, result: resultOrError(() => durationMs(text as Duration, 'timeout')) }).toEqual({
      text,
      result: expect.any(isValid ? Number : InvalidOptionError),
    });
  });
});
