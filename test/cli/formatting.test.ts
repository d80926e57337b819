import { expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { formatDuration, formatTime, shellQuote } from '../../src/cli/output/format.ts';
import { closest } from '../../src/cli/options/parse.ts';
import { parseTime } from '../../src/cli/options/parse-time.ts';
import { truncateTo, widthOf } from '../../src/cli/output/span.ts';

/** In the local time zone, which commands use too. */
const at = (day: number, hour: number, minute = 0) => new Date(2026, 11, day, hour, minute);
const now = at(24, 14, 2).getTime();

test.each([
  ['30m', at(24, 13, 32)],
  ['30min', at(24, 13, 32)],
  [' 2 hours ago ', at(24, 12, 2)],
  ['1h30m', at(24, 12, 32)],
  ['1w', at(17, 14, 2)],
  ['99999w', new Date(0)],
  ['1d', at(23, 14, 2)],
  ['13:40', at(24, 13, 40)],
  ['14:40', at(23, 14, 40)],
  ['13:40:00', at(24, 13, 40)],
  ['today', at(24, 0)],
  ['Yesterday', at(23, 0)],
  ['9am', at(24, 9)],
  ['9:30pm', at(23, 21, 30)],
  ['12am', at(24, 0)],
  ['12pm', at(24, 12)],
  ['noon', at(24, 12)],
  ['yesterday 9am', at(23, 9)],
  ['2026-12-20', at(20, 0)],
  ['2026-12-20T10:00:00Z', new Date('2026-12-20T10:00:00Z')],
])('--since %s', (text, expected) => {
  expect(parseTime('since', text, now)).toEqual(expected);
});

test.each([
  ['2h', at(24, 16, 2)],
  ['in 10 minutes', at(24, 14, 12)],
  ['14:40', at(24, 14, 40)],
  ['13:40', at(25, 13, 40)],
  ['9am', at(25, 9)],
  ['tomorrow 9pm', at(25, 21)],
  ['now', at(24, 14, 2)],
  ['2026-12-20', at(20, 0)],
])('--at %s', (text, expected) => {
  expect(parseTime('at', text, now)).toEqual(expected);
});

test.each(['', '1M', '2026-02-30', '2026-04-31T10:00Z', 'in 2h', '25:00', '13', '2026-13-40', '-1d', '1e9d'])(
  '--since %j is rejected',
  text => {
    expect(() => parseTime('since', text, now)).toThrow(`Invalid --since "${text}"`);
  },
);

test.each([
  ['since', 'today 9pm', 'in the future'],
  ['since', '2062-12-24', 'in the future'],
  ['at', 'today 9am', 'in the past'],
  ['at', 'today', 'in the past'],
  ['at', '99999999w', 'Use a duration'],
  ['before', 'yesterday 9', 'A number alone is ambiguous'],
  ['before', '01/02/2026', 'day and month is ambiguous'],
  ['before', 'yesterday midnight', 'Midnight is ambiguous'],
  ['before', '9am CET', 'another time zone'],
] as const)('--%s %s is refused with the cause', (option, text, cause) => {
  expect(() => parseTime(option, text, now)).toThrow(cause);
});

test('a period may end in the future, and start by a clock that is slightly ahead', () => {
  expect(parseTime('before', 'tomorrow', now)).toEqual(at(25, 0));
  expect(parseTime('since', new Date(now + 5000).toISOString(), now).getTime()).toBe(now + 5000);
});

test.each([
  [at(24, 13, 41), '13:41:00'],
  [at(23, 13, 41), '23 Dec 13:41'],
  [new Date(2025, 0, 2, 3, 4), '2 Jan 2025 03:04'],
])('%s is formatted as %s', (date, expected) => {
  expect(formatTime(date, now)).toBe(expected);
});

test('a duration is formatted with one unit', () => {
  expect([0, 59_999, 60_000, 7_300_000, 90_000_000].map(formatDuration)).toEqual([
    '0 s',
    '59 s',
    '1 min',
    '2 h',
    '1 d',
  ]);
});

test('a string is truncated between characters, however wide they are', () => {
  expect([
    truncateTo('abcdef', 4),
    truncateTo('漢字漢字', 5),
    truncateTo('👩‍💻👩‍💻👩‍💻', 4),
    truncateTo('abc', 3),
    truncateTo('abc', 0),
  ]).toEqual(['abc…', '漢字…', '👩‍💻…', 'abc', '']);
  expect(widthOf('é漢')).toBe(3);
});

test('any string in a suggested command is quoted as one shell word', () => {
  const texts = ['card.charge', '', "it's", '$(touch x)', '`x`', '; rm -rf ~', 'a b\\', '"', '-x'];

  for (const text of texts) {
    expect(execFileSync('sh', ['-c', `printf %s ${shellQuote(text)}`], { encoding: 'utf8' })).toBe(text);
  }
});

test('a typo gets a suggestion, and an unrelated word gets none', () => {
  const names = ['status', 'list', 'retry', 'resume'];
  expect(['stauts', 'lst', 'resu', 'retyr'].map(typed => closest(typed, names))).toEqual([
    'status',
    'list',
    'resume',
    'retry',
  ]);
  expect(closest('make-coffee', names)).toBeUndefined();
});
