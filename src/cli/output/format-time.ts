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
export function formatTime(at: Date | null, now: number): string {
  if (at === null) {
    return '';
  }
  const today = new Date(now);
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
