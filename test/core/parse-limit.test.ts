import { expect, test } from '@jest/globals';
import { formatRate, parseConcurrency, parseRate } from '../../src/core/input/parse-limit.ts';
import { randomNumbers } from '../support/random.ts';

const seed = Number(process.env.SEED ?? 20261226);
const random = randomNumbers(seed);
const upTo = (max: number) => 1 + Math.floor(random() * max);
const oneOf = <T>(values: readonly T[]) => values[upTo(values.length) - 1]!;

test.each([
  ['40/1m', 40, 60_000],
  ['2/s', 2, 1000],
  ['40 per minute', 40, 60_000],
  [' 500 PER 12 Hours\r\n', 500, 43_200_000],
  ['40\u00a0/\u00a01 min', 40, 60_000],
  ['5/1h30m', 5, 5_400_000],
  ['5/1.1s', 5, 1100],
])('the rate %j is %d starts in %d ms', (text, max, perMs) => {
  expect(parseRate(text)).toEqual({ max, perMs });
});

test.each([
  '', '40', '40/', '/1m', '40/60', '40/M', '40/month', '0/1m', '-1/1m', '1.5/s', '1,500/h', '1e3/s', '40/0s', '40/0.5ms',
  '40/-1m', '40/1,5m', '40/1m/2', '40/m30s', '40per1m', '40/2d', '100001/s',
])('%j is not a rate', text => {
  expect(parseRate(text)).toBeNull();
}); // prettier-ignore

test.each(['', '0', '-1', '1.5', '1,000', '1 000', '1e3', '0x10', 'five', '1000001'])(
  '%j is not a concurrency limit',
  text => expect(parseConcurrency(text)).toBeNull(),
);

test(`a formatted rate is read back exactly (seed ${seed})`, () => {
  for (let round = 0; round < 2000; round++) {
    const rate = {
      max: upTo(oneOf([10, 100_000])),
      perMs: Math.min(upTo(1500) * oneOf([1, 1000, 60_000, 3_600_000]), 86_400_000),
    };

    expect(parseRate(formatRate(rate))).toEqual(rate);
  }
});

test(`spacing and the spelling of the unit don't change a rate (seed ${seed})`, () => {
  const units = { s: 1000, SEC: 1000, m: 60_000, Minutes: 60_000, h: 3_600_000, hour: 3_600_000, day: 86_400_000 };
  const space = () => oneOf(['', ' ', '  ', '\t', '\u00a0']);

  for (let round = 0; round < 2000; round++) {
    const [max, amount, [unit, unitMs]] = [upTo(100_000), oneOf([null, upTo(90)]), oneOf(Object.entries(units))];
    const text = ['', max, oneOf(['/', ' per ', ' Per ']), amount ?? '', unit].map(part => part + space()).join('');
    const perMs = (amount ?? 1) * unitMs;

    expect([text, parseRate(text)]).toEqual([text, perMs > 86_400_000 ? null : { max, perMs }]);
  }
});

test(`any text is either rejected or read as positive integers (seed ${seed})`, () => {
  const pieces = ['0', '1', '40', '/', '/', ' per ', 's', 'm', 'ms', '.', ',', '-', ' ', 'e', '9'.repeat(400)];
  const rates = Array.from({ length: 20_000 }, () => {
    return parseRate(Array.from({ length: upTo(6) }, () => oneOf(pieces)).join(''));
  }).filter(rate => rate !== null);

  expect(rates.flatMap(Object.values).filter(value => !(Number.isSafeInteger(value) && value > 0))).toEqual([]);
  expect(rates.length).toBeGreaterThan(0);
});
