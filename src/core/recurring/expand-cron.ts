const aliases = new Map([
  ['@yearly', '0 0 1 1 *'],
  ['@annually', '0 0 1 1 *'],
  ['@monthly', '0 0 1 * *'],
  ['@weekly', '0 0 * * 0'],
  ['@weekdays', '0 0 * * 1-5'],
  ['@weekends', '0 0 * * 0,6'],
  ['@daily', '0 0 * * *'],
  ['@midnight', '0 0 * * *'],
  ['@hourly', '0 * * * *'],
  ['@minutely', '* * * * *'],
  ['@secondly', '* * * * * *'],
]);

/** The highest value of each field, from seconds to weekdays. The week ends with Sunday as 7. */
const highest = [59, 59, 23, 31, 12, 7];
/** A list item that is a step from a single value: `0/15` or `JAN/3`. */
const openStep = /(?<=^|,)(\d{1,2}|[a-z]{3})(?=\/\d+(?:,|$))/gi;

/**
 * Expands aliases (`@daily`) and steps without an end (`0/15` to `0-59/15`), and leaves any other expression unchanged.
 * Schedules are stored expanded, because processes of version 0.2 can't parse the short forms.
 */
export function expandCron(cron: string): string {
  if (typeof cron !== 'string' || cron.length > 255) {
    return cron;
  }

  const fields = cron.trim().split(/\s+/);
  // The cron library reads a string with a colon as a date, in which `12/31` isn't a step.
  if (![5, 6].includes(fields.length) || cron.includes(':')) {
    return aliases.get(cron.trim().toLowerCase()) ?? cron;
  }

  const ends = highest.slice(-fields.length);
  return cron.replace(/\S+/g, field => field.replace(openStep, `$1-${ends.shift()}`));
}
