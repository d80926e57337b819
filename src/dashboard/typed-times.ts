import { durationAdvice, isTimeZone, parseTime } from '../core/input/parse-time.ts';
import type { PageName } from './access/access.ts';
import { invalidValue } from './http/http-errors.ts';
import type { Context } from './pages/page.ts';

type Reader = Pick<Context, 'query' | 'now'>;

export interface TypedTime {
  readonly at: Date;
  /** The text without `ago`, if it is a duration. */
  readonly duration?: string;
  /** Whether the time zone decided the instant. */
  readonly isLocal: boolean;
}

/**
 * Reads a time in a filter. Without an offset, it is in the zone that the page showed (`zone`), or else in UTC.
 *
 * @throws BadRequestError unless the text has exactly one meaning
 */
export function typedTime({ query, now }: Reader, typed: string): TypedTime {
  const spaced = typed.replace(/\s+/g, ' ').trim();
  const [, clock] = /^(.*[\d ]) ?(?:UTC|GMT|Z)$/i.exec(spaced) ?? [];
  const text = clock?.trim() ?? spaced.replace(/ ago$/i, '');
  const zone = clock === undefined ? query.get('zone') || 'UTC' : 'UTC';
  const isKnownZone = zone === 'UTC' || isTimeZone(zone);
  const timeZone = isKnownZone ? zone : 'UTC';
  const time = parseTime(text, { now: now.getTime(), direction: -1, timeZone, allowsSeconds: true });

  const isDuration = time?.kind === 'duration';
  const hasStrayWord = isDuration ? clock !== undefined : clock === undefined && text !== spaced;
  const hasNoClearOffset = time?.kind === 'other' && (clock !== undefined || !withOffset.test(text));
  if (time === null || hasStrayWord || hasNoClearOffset || !/^\d{4}-/.test(time.at.toISOString())) {
    throw invalidValue('time', typed, `${usage} ${durationAdvice(text) ?? ''}`.trimEnd());
  }
  if (time.kind === 'skipped' || time.kind === 'repeated') {
    throw invalidValue('time', typed, `This time is ${time.kind} when the clocks change. ${offsetAdvice}`);
  }
  if (time.kind === 'local' && !isKnownZone) {
    throw invalidValue('time', typed, `The server doesn’t know your time zone. ${offsetAdvice}`);
  }

  return { at: time.at, ...(isDuration && { duration: text }), isLocal: time.kind === 'local' && clock === undefined };
}

const usage = 'Use a duration, time or date, such as 30m, 2h ago, 14:00, 2026-12-24 or 2026-12-24T14:00Z.';
const offsetAdvice = 'Write it with its offset, such as 2026-12-24T14:00+01:00 or 2026-12-24T13:00Z.';

/** `Date` accepts more, but guesses: it ignores `(CET)`, for example. */
const withOffset = /^[\d-]{10}[T ][\d:.]+( [AP]M)? ?((UTC|GMT)?[+-](0?\d|1[0-4])(:?[0-5]\d)?|[ECMP][SD]T)$/i;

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
  for (const name of timeFields[page] ?? []) {
    const text = resolved.get(name);
    if (text?.trim()) {
      resolved.set(name, resolvedText(reader, page, text));
    }
  }

  return resolved;
}

function resolvedText(reader: Reader, page: PageName, text: string): string {
  const { at, duration, isLocal } = typedTime(reader, text);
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
