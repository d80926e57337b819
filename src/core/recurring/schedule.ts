import { Cron } from 'croner';
import { durationMs, type Duration } from '../basics/duration.ts';
import { InvalidOptionError } from '../basics/errors.ts';
import { microsOf, type Micros } from '../basics/clock.ts';
import { escapeInvisible, isPadded } from '../input/invisible-characters.ts';
import { cronAdvice } from '../input/schedule-advice.ts';
import type { Missed } from '../contracts/recurring-store.ts';

/**
 * An occurrence (a time that the cron expression matches) counts as missed if no executor checked for it within this
 * time.
 */
const missedAfterMicros: Micros = 60_000_000;
const maxMissed = 1000;

/** The times at which a schedule fires. */
interface Times {
  next(after: Micros): Micros | null;
  /** Returns the last occurrence before `before`, which is a whole second. */
  previous(before: Micros): Micros | null;
}

/**
 * The schedule of a recurring job: an interval (`@every 5400s`), or a cron expression in a time zone. An expression has
 * five fields, or six with seconds first. If both day fields are restricted, either may match, as in standard cron.
 *
 * Daylight saving time: a fixed time (seconds, minutes and hours are numbers, lists or ranges) that is skipped fires at
 * the first instant after the gap, and fires once in a repeated hour. With `*` or a step in one of those fields,
 * skipped times don't fire and repeated times fire twice.
 */
export class Schedule {
  readonly #times: Times;

  /** @throws InvalidOptionError for an invalid expression or time zone, or an expression that never matches */
  constructor(cron: string, timeZone: string) {
    const seconds = intervalSeconds(cron);
    if (seconds !== null && timeZone !== 'UTC') {
      throw new InvalidOptionError('timeZone', 'be omitted for an interval, which ignores time zones', timeZone);
    }

    this.#times = seconds === null ? cronTimes(parsed(cron, timeZone)) : intervalTimes(seconds * 1_000_000);
  }

  /** Returns the first occurrence after this time, or null if there is none. */
  next(after: Micros): Micros | null {
    return this.#times.next(after);
  }

  /** Returns the occurrences on both sides of `now`, as an upsert needs them. One at `now` is the previous one. */
  around(now: Micros): { readonly previousFireAt: Micros | null; readonly nextFireAt: Micros | null } {
    return { previousFireAt: this.#latest(now), nextFireAt: this.next(now) };
  }

  /** Returns the next `count` occurrences after this time. */
  occurrences(after: Micros, count: number): Micros[] {
    const runs: Micros[] = [];
    while (runs.length < count) {
      const run = this.next(runs.at(-1) ?? after);
      if (run === null) {
        break;
      }
      runs.push(run);
    }

    return runs;
  }

  /**
   * Given the stored next occurrence, returns the occurrences that get a job now, earliest first, and the new next
   * occurrence. The latest one is skipped only if it was missed and `missed` is `'none'`.
   * @param since when the caller began to check for due recurring jobs. An occurrence after that, or less than a minute
   *   before, isn't missed, however long the other due recurring jobs take
   * @param last the latest occurrence that was fired. It is in the future if an executor whose clock was ahead fired
   *   it, and doesn't fire again when its time comes
   */
  plan(
    nextFireAt: Micros,
    now: Micros,
    missed: Missed,
    since: Micros = now,
    last: Micros | null = null,
  ): { readonly fire: Micros[]; readonly next: Micros | null } {
    const count = missed === 'one' || missed === 'none' ? 1 : missed.upTo;
    const past = this.#past(nextFireAt, now, count);
    const latest = past.at(-1)!;
    const isMissed = since - latest > missedAfterMicros;
    const fired = last === null || last < nextFireAt ? [] : this.#past(nextFireAt, last, count);
    const isNew = (run: Micros) => fired.at(-1) !== last || !fired.includes(run);

    // The clock may have been set back since the job was found due, and the same occurrence must not fire twice.
    return {
      fire: missed === 'none' && isMissed ? [] : past.filter(isNew),
      next: this.next(Math.max(now, nextFireAt)),
    };
  }

  /** Returns the last `count` occurrences from the stored one up to now, or the stored one if there are none. */
  #past(nextFireAt: Micros, now: Micros, count: number): Micros[] {
    const runs: Micros[] = [];
    let run = this.#latest(now);
    while (run !== null && run >= nextFireAt && runs.length < count) {
      runs.push(run);
      run = this.#times.previous(run);
    }

    return runs.length === 0 ? [nextFireAt] : runs.reverse();
  }

  #latest(now: Micros): Micros | null {
    // Search back from the next whole second: croner strips milliseconds here too, and would skip the current one.
    return this.#times.previous((Math.floor(now / 1_000_000) + 1) * 1_000_000);
  }
}

/** @throws InvalidOptionError */
export function checkedMissed(missed: unknown): Missed {
  if (missed === 'one' || missed === 'none') {
    return missed;
  }

  const { upTo, ...others } = (missed ?? {}) as { upTo?: unknown };
  if (
    Object.keys(others).length > 0 ||
    !Number.isInteger(upTo) ||
    (upTo as number) < 1 ||
    (upTo as number) > maxMissed
  ) {
    throw new InvalidOptionError('missed', `be 'one', 'none' or { upTo: 1 to ${maxMissed} }`, missed);
  }

  return Object.freeze({ upTo: upTo as number });
}

/** The multiples of the interval since the Unix epoch, so that all processes agree without a stored start time. */
function intervalTimes(interval: Micros): Times {
  return {
    next: after => after - (after % interval) + interval,
    previous: before => before - (before % interval || interval),
  };
}

function cronTimes(cron: Cron): Times {
  const microsOrNull = (run: Date | null | undefined) => (run ? microsOf(run) : null);

  return {
    // The cron library, croner, strips milliseconds, so the search starts at the first whole second after `after`.
    next: after => microsOrNull(cron.nextRun(new Date(Math.floor(after / 1000)))),
    previous: before => microsOrNull(cron.previousRuns(1, new Date(before / 1000))[0]),
  };
}

function parsed(typed: string, timeZone: string): Cron {
  checkZone(timeZone);
  const cron = expandCron(typed);
  if (typeof cron !== 'string' || cron.length > 255 || ![5, 6].includes(cron.trim().split(/\s+/).length)) {
    const rule = `be a cron expression of five fields, or six with seconds first, or an alias such as '@daily'`;
    const advice = typeof typed === 'string' ? cronAdvice(typed) : undefined;
    throw new InvalidOptionError('cron', `${rule} (for an interval, use \`every\`)`, typed, { advice });
  }
  // croner reads a string with a colon as the date of a single run. Without a year, it is a mistyped expression.
  if (cron.includes(':') && !/\b\d{4}\b/.test(cron)) {
    throw new InvalidOptionError('cron', `be a cron expression without a colon, such as '30 9 * * *' for 9:30`, cron);
  }

  try {
    // Without `fixedTimeRule`, croner treats `30 2,14 * * *` as an interval, so 02:30 would fire twice when daylight
    // saving time ends, and not at all when it begins.
    const options = { timezone: timeZone, paused: true, fixedTimeRule: 'no-wildcard' } as const;
    const schedule = new Cron(cron, options);
    if (new Cron(sparseCron(cron), options).nextRun() !== null) {
      return schedule;
    }
  } catch (error) {
    const { message } = error as Error;
    const advice = cronAdvice(typed);
    const forSteps = message.includes('steps cannot be greater') ? '; for a longer interval, use `every`' : '';
    // croner describes the symptom of a common mistake, which would distract from the advice.
    const detail = advice === undefined ? ` (${escapeInvisible(message)}${forSteps})` : '';
    throw new InvalidOptionError('cron', `be a valid cron expression${detail}`, typed, { advice });
  }

  throw new InvalidOptionError('cron', 'match at least one date', typed);
}

/** Matches a minutes field that fires in both halves of an hour: `*`, or a step below 60. */
const inBothHalves = /^\*(\/[1-5]?\d)?$/;

/**
 * Returns a sparser expression that has an occurrence if and only if the original does, because clocks change by
 * multiples of 30 minutes. With it, an expression that matches every second of an hour that daylight saving time always
 * skips is rejected about 1,000 times faster. A step stays a step, because that distinguishes an interval from a fixed
 * time.
 */
function sparseCron(cron: string): string {
  const fields = cron.trim().split(/\s+/);
  const minutes = fields.length - 5;
  const inFewSeconds = (field: string) => (/[*/]/.test(field) ? '*/30' : '0');

  return [
    ...fields.slice(0, minutes).map(inFewSeconds),
    inBothHalves.test(fields[minutes]!) ? '*/30' : fields[minutes],
    ...fields.slice(minutes + 1),
  ].join(' ');
}

function checkZone(timeZone: string): void {
  try {
    new Intl.DateTimeFormat('en', { timeZone });
  } catch {
    const hasPadding = typeof timeZone === 'string' && isPadded(timeZone);
    const advice = hasPadding ? 'Remove the whitespace around it.' : undefined;
    throw new InvalidOptionError('timeZone', `be an IANA time zone such as 'Europe/Berlin'`, timeZone, { advice });
  }
}

const aliases = new Map([
  ['@yearly', '0 0 1 1 *'],
  ['@annually', '0 0 1 1 *'],
  ['@monthly', '0 0 1 * *'],
  ['@weekly', '0 0 * * 0'],
  ['@weekdays', '0 0 * * 1-5'],
  ['@weekends', '0 0 * * 0,6'],
  ['@daily', '0 0 * * *'],
  ['@midnight', '0 0 * * *'],
  ['@hourly', '0 * * * *'],
  ['@minutely', '* * * * *'],
  ['@secondly', '* * * * * *'],
]);

/** The highest value of each field, from seconds to weekdays. The week ends with Sunday as 7. */
const highest = [59, 59, 23, 31, 12, 7];
/** A list item that is a step from a single value: `0/15` or `JAN/3`. */
const openStep = /(?<=^|,)(\d{1,2}|[a-z]{3})(?=\/\d+(?:,|$))/gi;

/**
 * Expands aliases (`@daily`) and steps without an end (`0/15` to `0-59/15`), and leaves any other expression unchanged.
 * Schedules are stored expanded, so that an upsert of the same short form finds no change.
 */
export function expandCron(cron: string): string {
  if (typeof cron !== 'string' || cron.length > 255) {
    return cron;
  }

  const fields = cron.trim().split(/\s+/);
  // The cron library reads a string with a colon as a date, in which `12/31` isn't a step.
  if (![5, 6].includes(fields.length) || cron.includes(':')) {
    return aliases.get(cron.trim().toLowerCase()) ?? cron;
  }

  const ends = highest.slice(-fields.length);
  return cron.replace(/\S+/g, field => field.replace(openStep, `$1-${ends.shift()}`));
}

/** An interval is stored in the `cron` column in this form. Ten digits cover the longest duration, 100 years. */
const storedForm = /^@every ([1-9]\d{0,9})s$/;
const maxSeconds = 36_525 * 86_400;
const units = [['d', 86_400], ['h', 3600], ['m', 60], ['s', 1]] as const; // prettier-ignore

/**
 * Returns the stored form of the `every` option, such as `@every 5400s`.
 * @throws InvalidOptionError unless it is a whole number of seconds
 */
export function storedInterval(every: Duration): string {
  // Rounded to microseconds, because 1.1 hours aren't 3,960,000 ms in floating point.
  const seconds = Math.round(durationMs(every, 'every') * 1000) / 1_000_000;
  if (!Number.isInteger(seconds) || seconds < 1) {
    throw new InvalidOptionError('every', `be a whole number of seconds, at least '1s'`, every);
  }

  return `@every ${seconds}s`;
}

/** Returns the seconds of a stored interval, or null for anything else, such as a cron expression. */
export function intervalSeconds(cron: string): number | null {
  const seconds = Number(typeof cron === 'string' ? storedForm.exec(cron)?.[1] : NaN);

  return seconds <= maxSeconds ? seconds : null;
}

/** Formats an interval without rounding: `1h30m`. */
export function formatInterval(seconds: number): string {
  return units
    .map(([unit, length], index) => [Math.floor((seconds % (units[index - 1]?.[1] ?? Infinity)) / length), unit])
    .flatMap(([amount, unit]) => (amount === 0 ? [] : `${amount}${unit}`))
    .join('');
}
