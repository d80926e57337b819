import type { JobFilter } from '../../../core/contracts/queries/job-filter.ts';
import type { BoundedCount } from '../../../core/contracts/queries/lane-queries.ts';
import { nextTurn } from '../../../core/loops/next-turn.ts';
import { countInRange } from '../../sql/search/queries.ts';
import { accessPathsFor, type IndexRange } from '../../sql/search/ranges.ts';
import type { Session } from '../../sql/session.ts';
import { sql, type Statement } from '../../sql/statement.ts';

/** The maximum number of jobs scanned in an index range (`IndexRange`) that also contains non-matching jobs. */
const maxScanned = 10_000;

/**
 * Counts matching jobs up to `upTo`, trying each index that fits the filter until one gives a complete count. Otherwise
 * returns the highest partial count, with `isMore` set.
 */
export async function boundedCount(
  filter: JobFilter,
  upTo: number,
  countOn: (range: IndexRange, upTo: number) => Promise<BoundedCount>,
): Promise<BoundedCount> {
  let best: BoundedCount = { count: 0, isMore: true };

  for (const ranges of accessPathsFor(filter)) {
    const found = await sumOfRanges(ranges, upTo, countOn);
    if (!found.isMore || found.count === upTo) {
      return found;
    }
    best = found.count > best.count ? found : best;
  }

  return best;
}

/**
 * Counts the matching jobs in one index range.
 *
 * @param matching conditions that each begin with `and`
 * @param atOnce the number of jobs that one statement scans
 */
export async function countRange(
  { read, tables }: Session,
  range: IndexRange,
  { matching, atOnce }: { readonly matching: Statement; readonly atOnce: number },
  upTo: number,
): Promise<BoundedCount> {
  const limit = range.isExact ? upTo + 1 : atOnce;
  const conditions = range.isExact ? sql`` : matching;
  let count = 0;

  for (let offset = 0; offset < maxScanned; offset += limit) {
    const [part] = await read(countInRange(tables, range, conditions, { offset, limit }));
    await nextTurn();
    count += Number(part!.matches);
    if (count > upTo) {
      return { count: upTo, isMore: true };
    }
    if (Number(part!.looked_at) < limit) {
      return { count, isMore: false };
    }
  }

  return { count, isMore: true };
}

/** Sums the counts of disjoint index ranges. */
async function sumOfRanges(
  ranges: readonly IndexRange[],
  upTo: number,
  countOn: (range: IndexRange, upTo: number) => Promise<BoundedCount>,
): Promise<BoundedCount> {
  let count = 0;
  let isMore = false;

  for (const range of ranges) {
    const found = await countOn(range, upTo - count);
    count += found.count;
    isMore ||= found.isMore;
    if (isMore && count === upTo) {
      break;
    }
  }

  return { count, isMore };
}
