export function formatNumber(count: number): string {
  return count.toLocaleString('en');
}

/** Formats a count with its noun: `1 job`, `2 jobs`, or with `isMore`, `more than 10,000 jobs`. */
export function formatCount(count: number, noun: string, isMore = false): string {
  return `${isMore ? 'more than ' : ''}${formatNumber(count)} ${noun}${count === 1 && !isMore ? '' : 's'}`;
}
