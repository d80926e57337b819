import { isTimeZone, offsetAdvice, parseTime, type TypedTime } from '../core/input/parse-time.ts';
import type { PageName } from './access/access.ts';
import { invalidValue } from './http/http-errors.ts';
import type { Context } from './pages/page.ts';

type Reader = Pick<Context, 'query' | 'now'>;

/**
 * Reads a time in a filter. Without an offset, it is in the zone that the page showed (`zone`), or else in UTC.
 *
 * @param input the name of its field
 * @throws BadRequestError unless the text has exactly one meaning
 */
export function typedTime({ query, now }: Reader, typed: string, input = 'before'): TypedTime {
  const role = input === 'before' ? input : 'since';
  const zone = query.get('zone') || 'UTC';
  const isKnownZone = isTimeZone(zone);
  const time = parseTime(typed, { now: now.getTime(), role, timeZone: isKnownZone ? zone : 'UTC' });
  if ('problem' in time) {
    throw invalidValue('time', typed, time.problem, input);
  }
  if (time.isLocal && !isKnownZone) {
    throw invalidValue('time', typed, `The server doesn’t know your time zone. ${offsetAdvice}`, input);
  }

  return time;
}

/** The start of a period comes before its end. */
const timeFields: Partial<Record<PageName, readonly string[]>> = {
  jobs: ['from', 'before'],
  bulk: ['from', 'before'],
  failed: ['before'],
  messages: ['since', 'before'],
  'bulk-messages': ['since', 'before'],
};

/**
 * The query of a page, with its times written so that every later request and every replica reads them alike.
 *
 * @throws BadRequestError
 */
export function withResolvedTimes(reader: Reader, page: PageName): URLSearchParams {
  const resolved = new URLSearchParams(reader.query);
  resolved.delete('zone');
  let start: Date | undefined;
  for (const name of timeFields[page] ?? []) {
    const text = resolved.get(name);
    if (text?.trim()) {
      resolved.set(name, resolvedText(reader, page, text, name));
      const { at } = typedTime(reader, text, name);
      // A time of day is its last occurrence, so a period from `today` to `11pm` ends yesterday.
      if (start !== undefined && start >= at) {
        const fix = `It means ${at.toISOString()}, but the period starts at ${start.toISOString()}. Use a later time.`;
        throw invalidValue('time', text, fix, name);
      }
      start = at;
    }
  }

  return resolved;
}

function resolvedText(reader: Reader, page: PageName, text: string, input: string): string {
  const { at, duration, isLocal } = typedTime(reader, text, input);
  // Every replica reads a date as UTC.
  const isUtcDate = /^[\d-]{10}$/.test(text) && !reader.query.get('zone');
  // The list links to this preview with absolute times. Any other link leaves open which clock its author read.
  if (page === 'bulk-messages' && isLocal && !isUtcDate && !reader.query.get('zone')) {
    throw invalidValue('time', text, `It has no time zone. ${offsetAdvice} Or use the filter of the dead letters.`);
  }
  // The confirmation of a bulk action on jobs reads its filter from the URL, where a duration would move on.
  if (duration !== undefined && page !== 'bulk') {
    return duration;
  }

  // The list of dead letters shows the instant that its bulk actions will use.
  const isKeptDate = isUtcDate && page !== 'messages';
  return isKeptDate || /^[\d-]{10}T[\d:.]+(Z|[+-]\d\d:\d\d)$/.test(text) ? text : at.toISOString();
}
