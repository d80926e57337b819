/** Formats a count: `1,204`, or `10,000+` if it is only a lower bound (`isMore`). */
export function numberText(count: number, isMore = false): string {
  return `${count.toLocaleString('en')}${isMore ? '+' : ''}`;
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
