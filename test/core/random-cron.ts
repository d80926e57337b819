import type { Micros } from '../../src/core/basics/clock.ts';
import type { Random } from '../support/property.ts';

interface Field {
  readonly text: string;
  /** The values that the field matches, in ascending order. */
  readonly values: readonly number[];
}

const monthNames = ['', 'JAN', 'feb', 'Mar', 'APR', 'may', 'Jun', 'JUL', 'aug', 'Sep', 'OCT', 'nov', 'Dec'];
const weekdayNames = ['SUN', 'mon', 'Tue', 'WED', 'thu', 'Fri', 'SAT'];
const dayMs = 86_400_000;

/** A valid cron expression, and a reference implementation for it in UTC that scans the calendar and parses nothing. */
export function randomCron(random: Random): { readonly cron: string; readonly nextAfter: (after: Micros) => Micros } {
  const seconds = random.oneOf([{ text: '', values: [0] }, randomField(random, 0, 59)]);
  const minutes = randomField(random, 0, 59);
  const hours = randomField(random, 0, 23);
  const days = randomField(random, 1, 31);
  // Always include a month of 31 days, so that every value of `days` occurs.
  const someMonths = randomField(random, 1, 12, monthNames);
  const months = someMonths.values.some(month => [1, 3, 5, 7, 8, 10, 12].includes(month))
    ? someMonths
    : { text: `${someMonths.text},12`, values: [...someMonths.values, 12] };
  const weekdays = randomField(random, 0, 6, weekdayNames);

  function matchesDay(day: Date): boolean {
    const matches = [days.values.includes(day.getUTCDate()), weekdays.values.includes(day.getUTCDay())];
    const areBothRestricted = days.text !== '*' && weekdays.text !== '*';

    return (
      months.values.includes(day.getUTCMonth() + 1) &&
      (areBothRestricted ? matches.includes(true) : !matches.includes(false))
    );
  }

  function nextAfter(after: Micros): Micros {
    for (let day = Math.floor(after / 1000 / dayMs) * dayMs; ; day += dayMs) {
      for (const hour of matchesDay(new Date(day)) ? hours.values : []) {
        for (const minute of minutes.values) {
          const at = (second: number) => day * 1000 + (hour * 3600 + minute * 60 + second) * 1_000_000;
          const second = seconds.values.find(second => at(second) > after);
          if (second !== undefined) {
            return at(second);
          }
        }
      }
    }
  }

  const fields = [seconds, minutes, hours, days, months, weekdays];
  return { cron: fields.map(({ text }) => text).join(random.oneOf([' ', '  ', '\t'])), nextAfter };
}

/** `*`, a step, or a list of values, ranges and ranges with steps. */
function randomField(random: Random, min: number, max: number, names: readonly string[] = []): Field {
  const nameOf = (value: number) => random.oneOf([String(value), names[value] ?? String(value)]);
  const step = random.integer(2, 5);
  const items = random.array(1, 3, () => {
    const from = random.integer(min, max - 1);
    const to = random.integer(from + 1, max);
    return random.oneOf([
      { text: nameOf(to), values: [to] },
      { text: nameOf(from), values: [from] },
      { text: `${nameOf(from)}-${nameOf(to)}`, values: range(from, to, 1) },
      { text: `${from}-${to}/${step}`, values: range(from, to, step) },
    ]);
  });
  const list = {
    text: items.map(({ text }) => text).join(),
    values: items.flatMap(({ values }) => values).sort((a, b) => a - b),
  };
  const all = { text: '*', values: range(min, max, 1) };

  return random.oneOf([all, all, { text: `*/${step}`, values: range(min, max, step) }, list, list]);
}

function range(from: number, to: number, step: number): number[] {
  return Array.from({ length: Math.floor((to - from) / step) + 1 }, (_, index) => from + index * step);
}
