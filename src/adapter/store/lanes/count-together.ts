import type { BoundedCount } from '../../../core/contracts/queries/lane-queries.ts';
import { nextTurn } from '../../../core/loops/next-turn.ts';
import type { LaneKey } from '../../sql/dialect.ts';
import type { Statement } from '../../sql/statement.ts';
import { toCountedLane, type CountedLane } from './counted-lane.ts';
import type { Reads } from './find-lanes.ts';

/** The budget of index entries to read across all lanes (queue + name + version + priority). */
const maxEntries = 100_000;
/** The most jobs per lane that the first pass counts. Most lanes have fewer, which leaves budget for the others. */
const firstCount = 20;
const laneBatchSize = 200;

/** Builds the statement that counts the jobs of each lane up to a limit. */
export interface LaneCount {
  readonly statement: (lanes: readonly LaneKey[], limit: number) => Statement;
  /** How many index entries one statement may read. */
  readonly entriesAtOnce: number;
}

/**
 * Counts lanes in two passes: all lanes up to a low limit, then those that exceeded it up to a higher one. If there are
 * only a few lanes, one pass suffices.
 *
 * @param most the maximum count per lane
 * @param enough the total at which the second pass is skipped
 */
export async function countTogether(
  session: Reads,
  lanes: readonly LaneKey[],
  count: LaneCount,
  { most, enough = Infinity }: { readonly most: number; readonly enough?: number },
): Promise<CountedLane[]> {
  const firstLimit = lanes.length <= lanesInStatement(count, most) ? most : firstLimitOf(lanes.length, most);
  const counted = await countUpTo(session, lanes, count, firstLimit);
  const nextLimit = nextLimitOf(counted, most);

  return nextLimit > firstLimit && jobCountOf(counted) < enough
    ? [...counted.filter(lane => !isCut(lane)), ...(await countUpTo(session, counted.filter(isCut), count, nextLimit))]
    : counted;
}

/**
 * Sums the jobs of the lanes, up to `upTo`. The budget truncates counts only when their total already exceeds 10,000,
 * the highest `upTo` that callers pass.
 */
export async function sumTogether(
  session: Reads,
  lanes: readonly LaneKey[],
  count: LaneCount,
  upTo: number,
): Promise<BoundedCount> {
  const counted = await countTogether(session, lanes, count, { most: upTo, enough: upTo });
  const sum = jobCountOf(counted);

  return { count: Math.min(sum, upTo), isMore: sum > upTo || counted.some(isCut) };
}

/** The first-pass limit per lane. Due and scheduled jobs together use at most half of the budget. */
export function firstLimitOf(lanes: number, most: number): number {
  return Math.max(1, Math.min(firstCount, most, Math.floor(maxEntries / 4 / lanes)));
}

/** The second-pass limit per lane: the unused budget, divided among the counts that hit the first-pass limit. */
export function nextLimitOf(counted: readonly CountedLane[], most: number): number {
  const cut = counted.reduce((sum, lane) => sum + Number(lane.hasMoreDue) + Number(lane.hasMoreScheduled), 0);
  return Math.min(most, Math.floor((maxEntries - jobCountOf(counted)) / cut));
}

async function countUpTo(
  { read }: Reads,
  lanes: readonly LaneKey[],
  count: LaneCount,
  limit: number,
): Promise<CountedLane[]> {
  const atOnce = lanesInStatement(count, limit);
  const counted: CountedLane[] = [];

  for (let begun = 0; begun < lanes.length; begun += atOnce) {
    const rows = await read(count.statement(lanes.slice(begun, begun + atOnce), limit + 1));
    // A lane that was emptied meanwhile has no first job.
    counted.push(...rows.filter(row => row.first_due_at !== null).map(row => toCountedLane(row, limit)));
    await nextTurn();
  }

  return counted;
}

function lanesInStatement({ entriesAtOnce }: LaneCount, limit: number): number {
  return Math.max(1, Math.min(laneBatchSize, Math.floor(entriesAtOnce / 2 / limit)));
}

function jobCountOf(counted: readonly CountedLane[]): number {
  return counted.reduce((sum, { due, scheduled }) => sum + due + scheduled, 0);
}

function isCut({ hasMoreDue, hasMoreScheduled }: CountedLane): boolean {
  return hasMoreDue || hasMoreScheduled;
}
