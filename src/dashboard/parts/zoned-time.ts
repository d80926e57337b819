import { html, type Html } from '../html.ts';

/** Formats a time in a time zone: `Fri 25 Dec, 03:00`. Returns null if this process doesn't know the zone. */
export function zonedTime(at: Date, timeZone: string): Html | null {
  const hasSeconds = at.getUTCSeconds() !== 0;
  try {
    const text = new Intl.DateTimeFormat('en-GB', {
      timeZone,
      weekday: 'short',
      day: 'numeric',
      month: 'short',
      hour: '2-digit',
      minute: '2-digit',
      ...(hasSeconds && { second: '2-digit' }),
    }).format(at);
    return html`${text.replace(', ', ' ')}`;
  } catch {
    return null;
  }
}
