import { durationAdvice, parseDuration, type DurationUnit } from '../input/parse-time.ts';
import { InvalidOptionError } from './errors.ts';
import { isTimestamp, refuseMistakenDuration, temporalTypeOf } from './time-mistakes.ts';

/**
 * Milliseconds, or amounts with units from `ms` to weeks, largest first: `'250ms'`, `'30s'`, `'10min'`, `'10 minutes'`,
 * `'1h30m'`, `'1d'`, `'1w'`. Or a `Temporal.Duration` without months and years. A day is always 24 hours.
 */
export type Duration =
  | number
  | `${number}${DurationUnit}`
  | `${number}${'w' | 'd' | 'h' | 'm' | 'min' | 's'}${number}${'d' | 'h' | 'm' | 'min' | 's' | 'ms'}`
  | `${number}${'week' | 'day' | 'hour' | 'minute'}${'' | 's'}${number}${'day' | 'hour' | 'minute' | 'second'}${'' | 's'}`
  | `${number}d${number}h${number}m`
  | `${number}h${number}m${number}s`
  | TemporalDuration;

/** Doesn't name `Temporal.Duration`, which an application's TypeScript `lib` may lack. */
type TemporalDuration = Readonly<
  Record<'weeks' | 'days' | 'hours' | 'minutes' | `${'' | 'milli' | 'micro' | 'nano'}seconds`, number>
>;

/** 100 years. A longer duration is a mistake, and the limit keeps now + duration, in microseconds, a safe integer. */
const longestMs = 36_525 * 86_400_000;
/** The longest delay of a Node timer. With a longer one, the timer fires immediately. */
export const longestTimerMs = 2_147_483_647;

/**
 * Converts a duration to milliseconds.
 * @throws InvalidOptionError unless it is a duration from 0 to 100 years
 */
export function durationMs(duration: Duration, option: string): number {
  const ms = signedMs(duration, option);

  if (!Number.isFinite(ms) || ms < 0 || ms > longestMs) {
    throw new InvalidOptionError(
      option,
      `be milliseconds or a number with a unit such as '30s', up to 100 years`,
      duration,
      { advice: typeof duration === 'string' ? durationAdvice(duration) : undefined },
    );
  }

  return ms;
}

/** NaN for a value that isn't a duration. */
function signedMs(duration: Duration, option: string): number {
  if (typeof duration === 'string') {
    return parseDuration(duration);
  }
  refuseMistakenDuration(option, duration);
  if (temporalTypeOf(duration) !== 'Duration') {
    return typeof duration === 'number' ? duration : NaN;
  }

  const { weeks, days, hours, minutes, seconds, milliseconds, microseconds, nanoseconds } =
    duration as TemporalDuration;
  const wholeSeconds = (((weeks * 7 + days) * 24 + hours) * 60 + minutes) * 60 + seconds;
  return wholeSeconds * 1000 + milliseconds + microseconds / 1e3 + nanoseconds / 1e6;
}

/** Keeps a duration valid that has been stored already, even if it looks like a timestamp. */
export function storedDuration<T>(duration: T): T | Duration {
  return isTimestamp(duration) ? `${duration as number}ms` : duration;
}

/**
 * Like `durationMs`, for a delay. A negative one, such as `remindAt - Date.now()` after that time, is 0.
 * @throws InvalidOptionError unless it is a duration of up to 100 years
 */
export function delayInMs(delay: Duration, option: string): number {
  const ms =
    typeof delay === 'string' && delay.startsWith('-') ? -parseDuration(delay.slice(1)) : signedMs(delay, option);
  return Number.isFinite(ms) && ms <= 0 ? 0 : durationMs(delay, option);
}

/**
 * Like `durationMs`, for the delay of a timer.
 * @throws InvalidOptionError also if it is shorter than `min` ms or longer than 24 days
 */
export function timerMs(duration: Duration, option: string, min = 0): number {
  const ms = durationMs(duration, option);
  if (ms < min || ms > longestTimerMs) {
    const rule = min === 0 ? 'be at most 24 days' : `be from ${min} ms to 24 days`;
    throw new InvalidOptionError(option, rule, duration);
  }

  return ms;
}
