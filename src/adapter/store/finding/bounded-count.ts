import type { JobFilter } from '../../../core/contracts/queries/job-filter.ts';
import type { BoundedCount } from '../../../core/contracts/queries/lane-queries.ts';
import { nextTurn } from '../../../core/loops/next-turn.ts';
import { countAlong } from '../../sql/finding/count-along.ts';
import { waysTo, type Way } from '../../sql/finding/ways.ts';
import type { Session } from '../../sql/session.ts';
import { sql, type Statement } from '../../sql/statement.ts';

/** The maximum number of jobs scanned in an index range (`Way`) that also contains non-matching jobs. */
const maxLooks = 10_000;

/** Counts matching jobs up to `upTo`, scanning a bounded number of non-matching ones. */
export async function boundedCount(
  filter: JobFilter,
  upTo: number,
  countOn: (way: Way, upTo: number) => Promise<BoundedCount>,
): Promise<BoundedCount> {
  let best: BoundedCount = { count: 0, isMore: true };

  for (const ways of waysTo(filter)) {
    const found = await sumOf(ways, upTo, countOn);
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
export async function countOnWay(
  { read, tables }: Session,
  way: Way,
  { matching, atOnce }: { readonly matching: Statement; readonly atOnce: number },
  upTo: number,
): Promise<BoundedCount> {
  const limit = way.isExact ? upTo + 1 : atOnce;
  const conditions = way.isExact ? sql`` : matching;
  let count = 0;

  for (let offset = 0; offset < maxLooks; offset += limit) {
    const [part] = await read(countAlong(tables, way, conditions, { offset, limit }));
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
async function sumOf(
  ways: readonly Way[],
  upTo: number,
  countOn: (way: Way, upTo: number) => Promise<BoundedCount>,
): Promise<BoundedCount> {
  let count = 0;
  let isMore = false;

  for (const way of ways) {
    const found = await countOn(way, upTo - count);
    count += found.count;
    isMore ||= found.isMore;
    if (isMore && count === upTo) {
      break;
    }
  }

  return { count, isMore };
}
