import { parseTime as parseInZone, type TimeContext } from '../../core/input/parse-time.ts';
import { usageError } from '../cli-error.ts';

/** Reads an option's time in the zone of the process, in which commands also print times. @throws CliError */
export function parseTime(option: TimeContext['role'], typed: string, now: number): Date {
  const time = parseInZone(typed, { now, role: option, timeZone: undefined });
  if ('problem' in time) {
    throw usageError(`Invalid --${option} "${typed}". ${time.problem}`);
  }

  return time.at;
}
