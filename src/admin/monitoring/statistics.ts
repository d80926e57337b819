import type { Instant } from '../../core/input/instant.ts';
import { dateOf, microsOfMs, type Clock, type Micros } from '../../core/basics/clock.ts';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import { addCounts, noCounts, numbersOf } from '../../core/monitoring/attempt-counts.ts';
import type {
  AttemptCounts,
  DefinitionCounts,
  DefinitionNumbers,
  PeriodCounts,
  PeriodNumbers,
  Statistics,
} from '../../core/contracts/statistics-queries.ts';
import { checkedInstant } from '../../core/job/option-checks.ts';
import type { Store } from '../../core/contracts/store.ts';

/** The time range of `admin.statistics()`. */
export interface StatisticsOptions {
  /** The start, rounded down to five minutes. @default three hours before `to` */
  readonly from?: Instant;
  /** The end, at most eight days after `from`. @default now */
  readonly to?: Instant;
}

const periodMs = 300_000;
const defaultMs = 3 * 3_600_000;
const maxMs = 8 * 86_400_000;

/** Aggregates the counters that executors have stored. */
export async function statisticsOf(store: Store, options: StatisticsOptions, clock: Clock): Promise<Statistics> {
  const { from, to } = checkKnown(options, ['from', 'to']);
  const end = to === undefined ? clock.now() : checkedInstant('to', to);
  const begin = from === undefined ? Math.max(0, end - microsOfMs(defaultMs)) : checkedInstant('from', from);
  if (begin >= end || end - begin > microsOfMs(maxMs)) {
    throw new InvalidOptionError('from', 'be before `to`, by at most eight days', from);
  }

  const first = begin - (begin % microsOfMs(periodMs));
  return summed(await store.statistics(first, end), first, end);
}

function summed(counted: readonly PeriodCounts[], first: Micros, end: Micros): Statistics {
  const total = noCounts();
  const periods = new Map<Micros, AttemptCounts>();
  for (let since = first; since < end; since += microsOfMs(periodMs)) {
    periods.set(since, noCounts());
  }

  const definitions = new Map<string, DefinitionCounts>();
  for (const { since, definitions: counts } of counted) {
    for (const each of counts) {
      const { queue, name, version } = each;
      // The key is unambiguous, because no name is empty or contains NUL.
      const key = [queue, name, version].join('\0');
      const known = definitions.get(key) ?? { queue, name, version, ...noCounts() };
      definitions.set(key, known);
      addCounts(known, each);
      addCounts(periods.get(since) ?? total, each);
    }
  }
  periods.forEach(counts => addCounts(total, counts));

  return Object.freeze({
    total: Object.freeze(numbersOf(total)),
    definitions: Object.freeze(
      [...definitions.values()]
        .sort((a, b) => b.started - a.started)
        .map((each): DefinitionNumbers => {
          const { queue, name, version } = each;
          return Object.freeze({ queue, name, version, ...numbersOf(each) });
        }),
    ),
    periods: Object.freeze(
      [...periods].map(([since, counts]): PeriodNumbers => {
        return Object.freeze({ since: dateOf(since), ...numbersOf(counts) });
      }),
    ),
  });
}
