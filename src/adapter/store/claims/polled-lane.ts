import type { Micros } from '../../../core/basics/time.ts';
import type { Row } from '../../sql/statement.ts';
import type { Lane, LanePosition } from '../../sql/dialect.ts';

/**
 * A row of the query with which executors poll for jobs: a lane (queue + name + version + priority) with queued jobs,
 * and its queue's settings.
 */
export interface PolledLane extends Lane {
  /** The due and creation times of the lane's first job: the one due earliest, and among those the oldest. */
  readonly first: LanePosition;
  /** Whether the first job is due but can't be started, because it has no attempts left or has a cancel request. */
  readonly isBlocked: boolean;
  /** Whether the poll query left out the lower priorities of this queue and definition. */
  readonly isCutoff: boolean;
  readonly isPaused: boolean;
  readonly maxRunning: number | null;
  /** The number of running jobs in the queue. Counted only if it has a concurrency limit. */
  readonly running: number;
}

export function toLane(row: Row): PolledLane {
  return {
    queue: row.queue as string,
    name: row.name as string,
    version: row.version as string,
    priority: Number(row.priority),
    first: positionOf(row),
    isBlocked: Boolean(row.is_blocked),
    isCutoff: Boolean(row.is_cutoff),
    isPaused: Boolean(row.paused),
    hasConcurrencyLimit: row.max_running !== null,
    maxRunning: row.max_running === null ? null : Number(row.max_running),
    running: Number(row.running),
  };
}

export function positionOf(row: Row): LanePosition {
  return { nextRunAt: Number(row.next_run_at), createdAt: Number(row.created_at) };
}

/**
 * The lanes with a due job, in `byFirstJob` order. Priorities below a cutoff are dropped, because lanes that the poll
 * query left out may precede them. If a concurrency limit keeps the cutoff's queue from filling a claim of `limit`
 * jobs, only that queue's lanes are dropped: other queues would starve while slots are free.
 */
export function dueInOrder(lanes: readonly PolledLane[], now: Micros, limit: number): PolledLane[] {
  const due = lanes.filter(lane => lane.first.nextRunAt <= now).sort(byFirstJob);
  const cutoffs = due.filter(lane => lane.isCutoff);
  const lowest = cutoffs.find(lane => capacityOf(lane) >= limit)?.priority ?? -Infinity;
  const lowestIn = new Map(cutoffs.reverse().map(({ queue, priority }) => [queue, priority]));

  return due.filter(({ queue, priority }) => priority >= Math.max(lowest, lowestIn.get(queue) ?? -Infinity));
}

export function hasCapacity(lane: PolledLane): boolean {
  return capacityOf(lane) > 0;
}

function capacityOf({ maxRunning, running }: PolledLane): number {
  return (maxRunning ?? Infinity) - running;
}

export type FirstJob = Pick<PolledLane, 'priority' | 'first'>;

/** Orders lanes by their first jobs: highest priority, then earliest due time, then oldest. */
export function byFirstJob(a: FirstJob, b: FirstJob): number {
  return b.priority - a.priority || a.first.nextRunAt - b.first.nextRunAt || a.first.createdAt - b.first.createdAt;
}

export function earliest(lanes: readonly PolledLane[]): Micros | null {
  return lanes.reduce<Micros | null>(
    (soonest, { first }) => (soonest === null || first.nextRunAt < soonest ? first.nextRunAt : soonest),
    null,
  );
}

/** Lanes that share a claim statement. `queue` is null if they have no concurrency limit. */
export interface LaneGroup {
  readonly queue: string | null;
  readonly lanes: readonly Lane[];
}

/**
 * Groups lanes, given in `byFirstJob` order. Within each priority there is one group per queue with a concurrency
 * limit, and one for the rest.
 */
export function groupsByUrgency(due: readonly Lane[]): LaneGroup[] {
  const groups = new Map<string, LaneGroup>();
  for (const lane of due) {
    const queue = lane.hasConcurrencyLimit ? lane.queue : null;
    const key = JSON.stringify([lane.priority, queue]);
    groups.set(key, { queue, lanes: [...(groups.get(key)?.lanes ?? []), lane] });
  }

  return [...groups.values()];
}
