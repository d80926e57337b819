/** Formats a count: `1,204`, or `10,000+` if it is only a lower bound (`isMore`). */
export function numberText(count: number, isMore = false): string {
  return `${count.toLocaleString('en')}${isMore ? '+' : ''}`;
}

/** `1 job`, `1,204 jobs`. */
export function jobsText(count: number, isMore = false): string {
  return `${numberText(count, isMore)} ${count === 1 && !isMore ? 'job' : 'jobs'}`;
}
