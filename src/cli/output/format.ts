import { asDate, type Instant } from '../../core/input/instant.ts';
import { controlCharacters } from '../../core/input/invisible-characters.ts';
import type { Invocation } from '../commands/command.ts';
import { styled, type Span } from './span.ts';

const units = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1000],
] as const;

/** Formats a duration in its largest unit: `4 min`, `2 h`. */
export function formatDuration(ms: number): string {
  const [unit, length] = units.find(([, length]) => ms >= length) ?? ['s', 1000];
  return `${Math.max(0, Math.floor(ms / length)).toLocaleString('en')} ${unit}`;
}

const months = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'];

/**
 * Formats a time in the local time zone: `13:41:05` for today, otherwise `23 Dec 13:41`, with the year if it differs.
 */
export function formatTime(time: Instant | null, now: number): string {
  if (time === null) {
    return '';
  }
  const [at, today] = [asDate(time), new Date(now)];
  const [hour, minute, second] = [at.getHours(), at.getMinutes(), at.getSeconds()].map(twoDigits);
  if (at.toDateString() === today.toDateString()) {
    return `${hour}:${minute}:${second}`;
  }

  const year = at.getFullYear() === today.getFullYear() ? '' : ` ${at.getFullYear()}`;
  return `${at.getDate()} ${months[at.getMonth()]}${year} ${hour}:${minute}`;
}

function twoDigits(number: number): string {
  return String(number).padStart(2, '0');
}

export function formatNumber(count: number): string {
  return count.toLocaleString('en');
}

/** Formats a count with its noun: `1 job`, `2 jobs`, or with `isMore`, `more than 10,000 jobs`. */
export function formatCount(count: number, noun: string, isMore = false): string {
  return `${isMore ? 'more than ' : ''}${formatNumber(count)} ${noun}${count === 1 && !isMore ? '' : 's'}`;
}

/** `shop on db.internal`: starts every command's output, so that the user sees which database it is connected to. */
export function databaseLabel({ database }: Pick<Invocation, 'database'>): Span {
  return styled('bold', database.host === null ? database.name : `${database.name} on ${database.host}`);
}

/** Quotes a user-supplied string as one shell argument, for a command that the user may copy. */
export function shellQuote(text: string): string {
  if (text.search(controlCharacters) === -1) {
    return /^[\w.,:@/+-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
  }

  // Control characters can only be printed as escapes, which the shell reads only within $'…'.
  return `$'${text.replace(/['\\]/g, '\\$&').replace(controlCharacters, escapedBytes)}'`;
}

/** Bytes, because `\u` depends on the shell's version and locale. */
function escapedBytes(character: string): string {
  return Buffer.from(character).toString('hex').replace(/../g, '\\x$&');
}
