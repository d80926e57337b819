import { InvalidOptionError } from './errors.ts';

/** Milliseconds, or a number with a unit: `'250ms'`, `'30s'`, `'5m'`, `'2h'`, `'1d'`. */
export type Duration = number | `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`;

const unitInMs = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;
const pattern = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/;
/** 100 years. A longer duration is a mistake, and the limit keeps now + duration, in microseconds, a safe integer. */
const longestMs = 36_525 * unitInMs.d;
/** The longest delay of a Node timer. With a longer one, the timer fires immediately. */
export const longestTimerMs = 2_147_483_647;

/**
 * Converts a duration to milliseconds.
 * @throws InvalidOptionError unless it is a duration from 0 to 100 years
 */
export function durationMs(duration: Duration, option: string): number {
  const ms = typeof duration === 'number' ? duration : parse(duration);

  if (!Number.isFinite(ms) || ms < 0 || ms > longestMs) {
    throw new InvalidOptionError(
      option,
      `be milliseconds or a number with a unit such as '30s', up to 100 years`,
      duration,
    );
  }

  return ms;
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

function parse(text: unknown): number {
  const [, amount, unit] = (typeof text === 'string' && pattern.exec(text)) || [];
  return amount === undefined ? NaN : Number(amount) * unitInMs[unit as keyof typeof unitInMs];
}
