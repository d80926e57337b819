import { describe, expect, test } from '@jest/globals';
import { durationMs, type Duration } from '../../src/core/basics/duration.ts';
import { parseSignalValue } from '../../src/core/input/parse-signal-value.ts';
import { scheduleAmbiguities } from '../../src/core/input/schedule-advice.ts';
import { Schedule } from '../../src/core/recurring/schedule.ts';
import { InvalidOptionError } from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { forSeeds, resultOrError, type Random } from '../support/property.ts';
import { stringifyJson } from '../../src/core/input/parse-json.ts';

describe('a schedule', () => {
  test.each([
    ['0 9 * * ? *', 'UTC', /read as second 0, minute 9, hour \*, .* Six fields begin with seconds/],
    ['0 9 ? * 2 *', 'UTC', /hour \*, day of month \*, month 2, .* EventBridge/],
    ['? 9 * * *', 'UTC', /read as minute \*, hour 9/],
    ['0 0 9 ? * 2-6', 'UTC', /1 as Monday/],
    ['0 9 * * *', 'BST', /read as Asia\/Dhaka/],
    ['0 9 * * *', 'ast', /read as America\/Anchorage/],
    ['0 9 * * *', 'EST', /UTC-5 all year/],
    ['0 9 * * *', 'Etc/GMT+2', /read as UTC-2/],
  ])('%s in %s is ambiguous', (cron, timeZone, reading) => {
    expect(scheduleAmbiguities({ cron, timeZone })).toMatchObject([{ reading: expect.stringMatching(reading) }]);
  });

  test('is not ambiguous with `?` in a day field, or in the zone of any place', () => {
    const crons = [
      '0 9 ? * 1',
      '0 9 1 * ?',
      '0 0 9 ? * MON#2',
      '0 0 9 * * ?',
      '0 0 9 * * 1',
      '0 0 9 ? * 1-7',
      '@every 60s',
    ];
    const zones = [...Intl.supportedValuesOf('timeZone').filter(zone => !zone.startsWith('Etc')), 'utc', 'GMT', 'CET'];

    expect(crons.flatMap(cron => zones.flatMap(timeZone => scheduleAmbiguities({ cron, timeZone })))).toEqual([]);
  });

  test.each([
    ['0 9 * * MONDAY', "three letters: 'MON' for 'MONDAY'"],
    ['0 9 * * mon-tues', "'TUE' for 'tues'"],
    ['0 9 1 January *', "'JAN' for 'January'"],
    ['0 9 * * Mo-Fr', 'three letters'],
    ['0 24 * * SUNL', 'hour: 24'],
    ['0 9 ? * MON-FRI *', 'EventBridge'],
    ['cron(0 9 * * ? *)', 'Remove `cron(…)`'],
    ['0 0 9 * * ? *', 'no field for the year'],
    ['0 9, 17 * * *', 'Spaces separate the fields'],
    ['0 9 * * 1–5', 'hyphen'],
    ['"0 9 * * *"', 'Remove the quotes'],
    ['CRON_TZ=UTC 0 9 * * *', '`timeZone`'],
  ])('%s is refused with its fix', (cron, advice) => {
    expect(() => new Schedule(cron, 'UTC')).toThrow(advice);
  });

  test('that is mistyped is valid or gets a typed error without control characters', async () => {
    await forSeeds(200, random => {
      const pieces = ['?', ' ', ',', 'day', '\r', '\u001b', '\u200b', ' *'];
      const cron = random.mutate(random.oneOf(['0 9 * * ? *', '0 9 1 JAN MON', '@daily']), pieces);
      const result = resultOrError(() => [
        new Schedule(cron, 'UTC').next(0),
        ...scheduleAmbiguities({ cron, timeZone: 'UTC' }).map(({ reading }) => reading),
      ]);

      expect(Array.isArray(result) || result instanceof InvalidOptionError).toBe(true);
      expect(String(result)).not.toMatch(/\p{C}|undefined/u);
    });
  });

  test.each([
    ['Europe/Berlin\r', String.raw`'Europe/Berlin\r'. Remove the whitespace`],
    ['\ufeffUTC', String.raw`'\ufeffUTC'`],
    ['UTC\u00a0', String.raw`'UTC\u00a0'`],
  ])('shows the invisible character in the zone %j', (timeZone, message) => {
    expect(() => new Schedule('@daily', timeZone)).toThrow(message);
  });
});

test.each([
  ['5000', "'5000' (a string). A duration in a string needs a unit"],
  ['5M', '`M` is ambiguous'],
  ['1H30M', '`M` is ambiguous'],
  ['3 Months', 'no fixed length'],
  ['1y', 'no fixed length'],
  ['PT5M', 'ISO 8601'],
  ['1,5h', 'decimal point'],
])('the duration %s is refused with its fix', (text, advice) => {
  expect(() => durationMs(text as Duration, 'every')).toThrow(advice);
});

test('an error names the invalid item of a list, and keeps the list as its value', async () => {
  const jobs = new MemoryJobs();
  const states = ['failed', 'FAILED'] as never;
  const error = { value: states, message: expect.stringContaining("'FAILED' is invalid. Did you mean 'failed'?") };

  await expect(jobs.admin.list({ states })).rejects.toMatchObject(error);
  await expect(jobs.deadLetters.list({ states })).rejects.toMatchObject(error);
  await expect(jobs.admin.list({ reasons: [undefined] as never })).rejects.toThrow('index 0 (undefined)');
});

describe("a signal's JSON", () => {
  const hasLoss = (text: string) => (parseSignalValue(text) as { loss: string | null }).loss !== null;

  test.each(['1.50', '-0.0', '1E3', '1e+21', '0.10000000000000001', '"12345678901234567890"', '{"a":{"b":1},"b":"a"}'])(
    '%s loses nothing',
    text => expect(hasLoss(text)).toBe(false),
  );

  test.each(['9007199254740993.0', '1e400', '1e-400', '1.000000000000000001', '{"a":{},"\\u0061" :1}'])(
    '%s is reported as changed',
    text => expect(hasLoss(text)).toBe(true),
  );

  test('names its first five losses, and counts the others', () => {
    const numbers = Array.from({ length: 6 }, (_, index) => `1234567890123456789.${index + 1}`);

    expect(parseSignalValue(`{"a":1,"a":[${numbers.join()}]}`)).toMatchObject({
      loss: expect.stringMatching(/^The key "a" is repeated.* 1234567890123456789.4 is read as .* 5 of 7 /),
    });
  });

  test('loses nothing if JavaScript has written it', async () => {
    const aText = (random: Random) => random.array(0, 4, () => random.oneOf([...'"\\{}:', '9'.repeat(20)])).join('');
    const aValue = (random: Random, depth: number): unknown =>
      depth > 0 && random.chance(0.7)
        ? Object.fromEntries(random.array(0, 3, () => [aText(random), aValue(random, depth - 1)]))
        : [aText(random), (random.integer(-1e9, 1e9) / 7) * 10 ** random.integer(-30, 30)];

    await forSeeds(300, random => {
      const value = aValue(random, 3);
      const parsed = parseSignalValue(JSON.stringify(value, null, random.integer(0, 2))) as { value: unknown };

      expect(parsed).toMatchObject({ loss: null });
      expect(stringifyJson(parsed.value)).toBe(JSON.stringify(value));
    });
  });

  test('keeps the digits of every integer', async () => {
    await forSeeds(500, random => {
      const text = [random.integer(1, 9), ...random.array(13, 19, () => random.integer(0, 9))].join('');
      expect([hasLoss(text), String((parseSignalValue(text) as { value: bigint }).value)]).toEqual([false, text]);
    });
  });
});
