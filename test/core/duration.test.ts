import { expect, test } from '@jest/globals';
import { delayInMs, durationMs, type Duration } from '../../src/core/basics/duration.ts';
import { InvalidOptionError } from '../../src/core/basics/errors.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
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
  ['1w', 604_800_000],
  ['10min', 600_000],
  ['10 minutes', 600_000],
  ['1 hour', 3_600_000],
  ['1h30m', 5_400_000],
  ['1h 30min', 5_400_000],
  ['1 hour 30 minutes', 5_400_000],
  ['1h30m15s', 5_415_000],
  ['1m30ms', 60_030],
  [' 2 Hours\r\n' as Duration, 7_200_000],
  ['5\u00a0S' as Duration, 5000],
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
  '5M',
  '1 month',
  '1y',
  '1h30',
  '30m1h',
  '1m1m',
  '1,5h',
  '1 000ms',
  '1:30',
  'h',
  '5 constructor',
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
  ['w', 7, 'd'],
] as const;

test('any amount of a unit equals its conversion to the next smaller unit', () => {
  return forSeeds(300, random => {
    const [unit, factor, smaller] = random.oneOf(conversions);
    const thousandths = random.integer(0, 5_000_000);
    const ms = durationMs(`${thousandths / 1000}${unit}`, 'timeout');

    expect(ms).toBeCloseTo(durationMs(`${(thousandths * factor) / 1000}${smaller}`, 'timeout'), 2);
    expect(durationMs(`${ms}ms`, 'timeout')).toBe(ms);
  });
});

const spellings = [
  [604_800_000, 'w week weeks'],
  [86_400_000, 'd day days'],
  [3_600_000, 'h hr hrs hour hours'],
  [60_000, 'm min mins minute minutes'],
  [1000, 's sec secs second seconds'],
  [1, 'ms millisecond milliseconds'],
] as const;

test('a duration is the sum of its parts, with any spelling and spacing', () => {
  return forSeeds(300, random => {
    const space = () => random.oneOf(['', '', ' ', '  ', '\t']);
    const first = random.integer(0, spellings.length - 1);
    const parts = spellings
      .filter((_, index) => index === first || (index > first && random.oneOf([true, false])))
      .map(([unitMs, names]) => ({ unitMs, amount: random.integer(0, 999), unit: random.oneOf(names.split(' ')) }));
    const text = space() + parts.map(({ amount, unit }) => amount + space() + unit + space()).join('');

    expect({ text, ms: durationMs(text as Duration, 'timeout') }).toEqual({
      text,
      ms: parts.reduce((sum, { amount, unitMs }) => sum + amount * unitMs, 0),
    });
  });
});

test('a mistyped duration throws InvalidOptionError, unless it is still amounts with descending units', () => {
  const pieces = [...'05.,-+e_ \nsmhdwS٣', 'ms', '0x', 'Infinity'];
  const optionalParts = spellings.map(([, names]) => `(\\d+(\\.\\d+)?\\s*(${names.replaceAll(' ', '|')})\\s*)?`);
  const grammar = new RegExp(`^\\s*(?=\\d)${optionalParts.join('')}$`, 'i');

  return forSeeds(500, random => {
    const text = random.mutate(random.oneOf(['7d', '30ms', '1.5 hours', '0.25s', '1h30m', '1 min 5 s']), pieces);

    expect({ text, result: resultOrError(() => durationMs(text as Duration, 'timeout')) }).toEqual({
      text,
      result: expect.any(grammar.test(text) ? Number : InvalidOptionError),
    });
  });
});

test.each<[Duration, number]>([
  [-5, 0],
  [-Date.UTC(2100, 0), 0],
  ['-5s', 0],
  ['5s', 5000],
])('a delay of %p is %d ms', (delay, ms) => {
  expect(delayInMs(delay, 'delay')).toBe(ms);
});

test.each([-Infinity, NaN, '-5', '--5s', '-', null, -1n])('%p is not a delay', delay => {
  expect(() => delayInMs(delay as Duration, 'delay')).toThrow(InvalidOptionError);
});

test.each([
  ['PT15M', 900_000],
  ['P1W2DT3H4M5.0065S', 788_645_006.5],
])('the `Temporal.Duration` %s is %d ms, and as a negative delay 0', (text, ms) => {
  const duration = Temporal.Duration.from(text);

  expect([durationMs(duration, 'delay'), delayInMs(duration.negated(), 'delay')]).toEqual([ms, 0]);
  expect(() => durationMs(duration.negated(), 'delay')).toThrow(InvalidOptionError);
});

test.each<[string, unknown]>([
  ['not a timestamp', Date.UTC(2027, 0, 1)],
  ['have no months or years', Temporal.Duration.from('P1M')],
  ['have no months or years', Temporal.Duration.from('-P1Y')],
  ['toZonedDateTime', Temporal.PlainDateTime.from('2030-01-01T09:00')],
  ['be milliseconds', Temporal.Instant.from('2030-01-01T09:00Z')],
])('a refused delay says "%s": %s', (cause, value) => {
  expect(() => delayInMs(value as Duration, 'delay')).toThrow(cause);
});

test('a very long duration is accepted with a unit, and 100 years also as a number', () => {
  expect([durationMs('20000d', 'ttl'), durationMs(hundredYearsMs, 'ttl')]).toEqual([1_728_000_000_000, hundredYearsMs]);
});

test('a time without a zone, and a duration in place of an object of options, are refused', () => {
  const remind = defineJob<null>()({ name: 'remind' });

  expect(() => remind.create(null, { notBefore: Temporal.PlainDate.from('2030-01-01') as never })).toThrow(
    expect.objectContaining({ field: 'notBefore', message: expect.stringContaining('without a time zone') }),
  );
  expect(() => remind.create(null, { retry: Temporal.Duration.from('PT1M') as never })).toThrow('be an object');
});
