import { duration } from '../../admin/operator/format.ts';
import { html, type Html } from '../html.ts';

/** A timestamp in UTC. The browser script converts it to the time zone that the user has chosen. */
export function time(at: Date): Html {
  const iso = at.toISOString();
  return html`<time datetime="${iso}" title="${iso}">${iso.slice(0, 10)} ${iso.slice(11, 19)} UTC</time>`;
}

/** The time of day, without the date. */
export function clockTime(at: Date, to: 'second' | 'minute' = 'second'): Html {
  const iso = at.toISOString();
  const [form, length] = to === 'second' ? ['clock', 8] : ['minute', 5];
  return html`<time datetime="${iso}" title="${iso}" data-form="${form}">${iso.slice(11, 11 + length)} UTC</time>`;
}

/** A relative time, past or future. The exact timestamp is shown on hover and on focus. */
export function age(at: Date, now: Date, { takesFocus = true } = {}): Html {
  const iso = at.toISOString();
  const ms = now.getTime() - at.getTime();
  // From one minute on, round down to whole minutes.
  const step = Math.abs(ms) < 60_000 ? 1000 : 60_000;
  const long = duration(Math.floor(Math.abs(ms) / step) * step);
  const text = Math.abs(ms) < 1000 ? 'now' : ms > 0 ? `${long} ago` : `in ${long}`;

  return html`<time datetime="${iso}" title="${iso}" data-form="age" ${takesFocus && html`tabindex="0"`}
    >${text}</time
  >`;
}
