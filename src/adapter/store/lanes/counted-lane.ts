import type { Backlog } from '../../../core/contracts/queries/job-queries.ts';
import type { Lane } from '../../../core/contracts/queries/lane-queries.ts';
import { compareTexts } from '../../../core/basics/text.ts';
import { dateOf, type Micros } from '../../../core/basics/time.ts';
import type { LaneKey } from '../../sql/dialect.ts';
import type { Row } from '../../sql/statement.ts';

/**
 * A lane (queue + name + version + priority) with its numbers of due and of scheduled (not yet due) jobs. Counting
 * stops at a limit; `hasMoreDue` and `hasMoreScheduled` say whether there are more.
 */
export interface CountedLane extends LaneKey, Omit<Lane, 'firstDueAt'> {
  readonly firstDueAt: Micros;
}

/** Converts a row that was counted up to `limit + 1`, which shows whether there are more jobs. */
export function toCountedLane(row: Row, limit: number): CountedLane {
  const [due, scheduled] = [Number(row.due), Number(row.scheduled)];

  return {
    ...toLaneKey(row),
    due: Math.min(due, limit),
    hasMoreDue: due > limit,
    scheduled: Math.min(scheduled, limit),
    hasMoreScheduled: scheduled > limit,
    firstDueAt: Number(row.first_due_at),
  };
}

export function toLaneKey(row: Row): LaneKey {
  const { queue, name, version } = row as unknown as LaneKey;
  return { queue, name, version, priority: Number(row.priority) };
}

/** Sums the lanes that differ only in priority, because a lane in the public API is queue + name + version. */
export function lanesOf(counted: readonly CountedLane[]): Lane[] {
  return summedBy(counted, ({ queue, name, version }) => JSON.stringify([queue, name, version]))
    .map(({ priority: _, firstDueAt, ...lane }) => Object.freeze({ ...lane, firstDueAt: dateOf(firstDueAt) }))
    .sort(
      (a, b) => compareTexts(a.queue, b.queue) || compareTexts(a.name, b.name) || compareTexts(a.version, b.version),
    );
}

export function backlogOf(counted: readonly CountedLane[], now: Micros): Backlog[] {
  const due = counted.filter(lane => lane.due > 0);

  return summedBy(due, ({ queue }) => queue).map(({ queue, due, hasMoreDue, firstDueAt }) => {
    return { queue, due, lag: now - firstDueAt, ...(hasMoreDue && { isMore: true }) };
  });
}

function summedBy(counted: readonly CountedLane[], keyOf: (lane: CountedLane) => string): CountedLane[] {
  const sums = new Map<string, CountedLane>();
  for (const lane of counted) {
    const sum = sums.get(keyOf(lane));
    sums.set(keyOf(lane), sum === undefined ? lane : sumOf(sum, lane));
  }

  return [...sums.values()];
}

function sumOf(a: CountedLane, b: CountedLane): CountedLane {
  return {
    ...a,
    due: a.due + b.due,
    hasMoreDue: a.hasMoreDue || b.hasMoreDue,
    scheduled: a.scheduled + b.scheduled,
    hasMoreScheduled: a.hasMoreScheduled || b.hasMoreScheduled,
    firstDueAt: Math.min(a.firstDueAt, b.firstDueAt),
  };
}
