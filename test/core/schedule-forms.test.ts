import { describe, expect, test } from '@jest/globals';
import { Cron } from 'croner';
import { durationMs, type Duration } from '../../src/core/basics/duration.ts';
import { InvalidOptionError } from '../../src/core/basics/errors.ts';
import {
  expandCron,
  formatInterval,
  intervalSeconds,
  Schedule,
  storedInterval,
} from '../../src/core/recurring/schedule.ts';
import { forSeeds, resultOrError } from '../support/property.ts';
import { randomCron } from './random-cron.ts';

const second = 1_000_000;
const start = Date.UTC(2026, 0, 1) * 1000;

describe('short forms of cron', () => {
  test.each([
    ['@yearly', '0 0 1 1 *'],
    ['@annually', '0 0 1 1 *'],
    ['@monthly', '0 0 1 * *'],
    ['@weekly', '0 0 * * 0'],
    ['@weekdays', '0 0 * * 1-5'],
    ['@weekends', '0 0 * * 0,6'],
    [' @Daily ', '0 0 * * *'],
    ['@midnight', '0 0 * * *'],
    ['@hourly', '0 * * * *'],
    ['@minutely', '* * * * *'],
    ['@secondly', '* * * * * *'],
    ['0/15 * * * *', '0-59/15 * * * *'],
    ['5/20 1/6 2/10 JAN/3 1/2', '5-59/20 1-23/6 2-31/10 JAN-12/3 1-7/2'],
    ['0/30 7,10/25,40/5 0/2 * * *', '0-59/30 7,10-59/25,40-59/5 0-23/2 * * *'],
  ])('%s is stored as %s', (typed, stored) => {
    expect(expandCron(typed)).toBe(stored);
    expect(new Schedule(typed, 'UTC').occurrences(start, 3)).toEqual(
      new Cron(stored, { timezone: 'UTC' }).nextRuns(3, new Date(start / 1000)).map(run => run.getTime() * 1000),
    );
  });

  test.each(['60/5 * * * *', '0/0 * * * *', '0/ * * * *', '0 0 0/2 * *', '@daily 3', '@every 90m', '@every 0s'])(
    '%s is rejected as it was typed',
    cron => {
      expect(() => new Schedule(cron, 'UTC')).toThrow(expect.objectContaining({ option: 'cron', value: cron }));
    },
  );

  test('a step longer than its field points to `every`', () => {
    expect(() => new Schedule('*/90 * * * *', 'UTC')).toThrow(/use `every`/);
  });

  test('an expression that the cron library accepts is stored unchanged, and no expansion changes twice', () => {
    return forSeeds(200, random => {
      const cron = random.mutate(randomCron(random).cron, [...'05/,- :', '/2', '1/', 'MON']);
      const stored = expandCron(cron);
      const isAccepted = resultOrError(() => new Cron(cron)) instanceof Cron;

      expect({ cron, stored: expandCron(stored) }).toEqual({ cron, stored: isAccepted ? cron : stored });
    });
  });

  test('a random open step fires from its start to the end of the hour', () => {
    return forSeeds(30, random => {
      const [from, step] = [random.integer(0, 59), random.integer(1, 60)];
      const minutes = Array.from({ length: 120 }, (_, minute) => minute).filter(minute => {
        return minute % 60 >= from && ((minute % 60) - from) % step === 0;
      });

      expect(new Schedule(`${from}/${step} * * * *`, 'UTC').occurrences(start - 1, minutes.length)).toEqual(
        minutes.map(minute => start + minute * 60 * second),
      );
    });
  });
});

describe('an interval', () => {
  test.each<[Duration, string, string]>([
    ['90m', '@every 5400s', '1h30m'],
    ['1.1h', '@every 3960s', '1h6m'],
    [1000, '@every 1s', '1s'],
    ['1w', '@every 604800s', '7d'],
    [90_061_000, '@every 90061s', '1d1h1m1s'],
  ])('%p is stored as %s and shown as %s', (every, stored, shown) => {
    expect([storedInterval(every), formatInterval(intervalSeconds(stored)!)]).toEqual([stored, shown]);
  });

  test('of seven days fires on Thursdays at midnight UTC', () => {
    const next = new Schedule(storedInterval('7d'), 'UTC').next(start)!;

    expect(new Date(next / 1000).toUTCString()).toBe('Thu, 08 Jan 2026 00:00:00 GMT');
  });

  test('of random length survives storing and showing, and plans the multiples that counting finds', () => {
    return forSeeds(200, random => {
      const seconds = random.integer(1, random.oneOf([100, 10_000, 10_000_000]));
      const interval = seconds * second;
      const schedule = new Schedule(storedInterval(seconds * 1000), 'UTC');
      const after = start + random.integer(0, 1e12);
      const multiples = [1, 2, 3, 4, 5].map(count => (Math.floor(after / interval) + count) * interval);
      const now = multiples[3]! + random.oneOf([0, 1, interval - 1]);

      expect(durationMs(formatInterval(seconds) as Duration, 'every')).toBe(seconds * 1000);
      expect(schedule.occurrences(after, 5)).toEqual(multiples);
      expect(schedule.plan(multiples[0]!, now, { upTo: 3 })).toEqual({
        fire: multiples.slice(1, 4),
        next: multiples[4],
      });
    });
  });

  test('with a typo throws InvalidOptionError, or is a schedule that advances', () => {
    const pieces = [...'09.-+e smd@', '00000000'];

    return forSeeds(200, random => {
      const every = random.mutate(random.oneOf(['90m', '1h30m', '45s']), pieces) as Duration;
      const stored = random.mutate('@every 5400s', pieces);

      for (const cron of [() => storedInterval(every), () => stored]) {
        const next = resultOrError(() => new Schedule(cron(), 'UTC').next(start));
        const isSound = next instanceof InvalidOptionError || (Number.isSafeInteger(next) && (next as number) > start);
        expect({ every, stored, isSound }).toEqual({ every, stored, isSound: true });
      }
    });
  });
});
