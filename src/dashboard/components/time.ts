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

/**
 * Formats a duration in one unit. Below 10 minutes, hours or days, the next smaller unit is added:
 * `340 ms`, `12 s`, `2 h 5 min`, `3 d`.
 */
export function duration(ms: number): string {
  if (ms < 1000) {
    return `${Math.round(ms)} ms`;
  }
  const seconds = ms / 1000;
  if (seconds < 10) {
    return `${Number(seconds.toFixed(1))} s`;
  }
  const [unit, next] = units.map((unit, index) => [unit, units[index + 1]] as const).find(([{ s }]) => seconds >= s)!;
  const count = Math.floor(seconds / unit.s);
  const rest = next === undefined || count >= 10 ? 0 : Math.floor((seconds - count * unit.s) / next.s);

  return `${count} ${unit.name}${rest > 0 ? ` ${rest} ${next!.name}` : ''}`;
}

const units = [
  { name: 'd', s: 86_400 },
  { name: 'h', s: 3600 },
  { name: 'min', s: 60 },
  { name: 's', s: 1 },
] as const;
