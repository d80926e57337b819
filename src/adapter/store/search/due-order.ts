import { microsOf } from '../../../core/basics/time.ts';
import type { SearchPosition } from '../../../core/contracts/queries/operator-queries.ts';
import { hasOnly } from '../../sql/search/filters.ts';
import { allLanes } from '../../sql/search/ranges.ts';
import type { DueTimesPart, SearchTimes } from '../../sql/search/search-statements.ts';
import { oneOf } from '../../sql/conditions.ts';
import { sql, type Row } from '../../sql/statement.ts';
import type { OrderParts, SearchOrder } from './search-order.ts';

/**
 * Orders queued jobs by due time. Their index is sorted only within a lane (queue + name + version + priority), so the
 * next due times of all lanes are merged here to determine how far each lane must be read.
 */
export function byDueTime({ session: { read, tables }, statements, filter, matching }: OrderParts): SearchOrder {
  const isExact = hasOnly(filter, ['states', 'queues', 'names', 'dueAfter']);
  const lanes = sql`${oneOf(sql`lane_queue`, filter.queues)} ${oneOf(sql`lane_name`, filter.names)}`;
  const endOf = async (after: SearchPosition | null, count: number, part: Pick<DueTimesPart, 'most' | 'share'>) => {
    const rows = await read(statements.dueTimes(tables, { lanes, after, ...part }));
    return mergedEnd(rows.map(timesOf), count);
  };

  return {
    isExact,
    read: async (cursor, to, limit) => {
      const after = startOf(cursor, filter.dueAfter);
      if (isExact && statements.duePage !== undefined) {
        return read(statements.duePage(tables, { lanes, after, limit }));
      }

      // Only the `limit + 1` lanes whose next jobs are due earliest can contain jobs of the next page.
      const part = { most: limit + 1, share: sql`${limit}` };
      // Skip jobs with exactly the cursor's timestamps: they may all be listed already, so they can't fill a page.
      const later = after && { ...after, createdAt: after.createdAt + 1 };
      const end = to ?? (isExact ? await endOf(later, limit, part) : null) ?? endOfTime;
      return read(await statements.due(read, tables, { lanes, after, to: end, matching, limit }));
    },
    endOf: (after, count) => {
      const share = sql`(select ${tables.syntax.cast(sql`${count} / count(*) + 1`, 'integer')} from lane)`;
      return endOf(startOf(after, filter.dueAfter), count, { most: allLanes, share });
    },
  };
}

/** Moves the cursor past the jobs that `dueAfter` excludes, so that a backlog of due jobs isn't scanned. */
function startOf(cursor: SearchPosition | null, dueAfter: Date | undefined): SearchPosition | null {
  if (dueAfter === undefined || (cursor !== null && cursor.at > microsOf(dueAfter))) {
    return cursor;
  }

  return { at: microsOf(dueAfter) + 1, createdAt: 0, scopeHash: '', id: '' };
}

const endOfTime: SearchTimes = { at: Number.MAX_SAFE_INTEGER, createdAt: Number.MAX_SAFE_INTEGER };

/**
 * Where a read of about `count` jobs ends: the due and creation times of the job at offset `count` of the merged lanes
 * or, if earlier, the last times read from a lane that may have more.
 */
function mergedEnd(lanes: readonly LaneTimes[], count: number): SearchTimes | null {
  const cut = lanes.filter(({ times, share }) => times.length >= share).map(({ times }) => times.at(-1)!);
  const inOrder = lanes.flatMap(({ times }) => times).sort(compareTimes);

  return [...cut, ...inOrder.slice(count, count + 1)].sort(compareTimes)[0] ?? null;
}

interface LaneTimes {
  /** The number of timestamps requested from this lane. */
  readonly share: number;
  readonly times: readonly SearchTimes[];
}

function timesOf({ times, share }: Row): LaneTimes {
  const pairs = times === null ? [] : (times as string).split(',').map(pair => pair.split(' ').map(Number));
  return { share: Number(share), times: pairs.map(([at, createdAt]) => ({ at: at!, createdAt: createdAt! })) };
}

function compareTimes(a: SearchTimes, b: SearchTimes): number {
  return a.at - b.at || a.createdAt - b.createdAt;
}
