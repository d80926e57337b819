import type { Micros } from '../../../core/basics/time.ts';
import type { Row } from '../../sql/session.ts';
import type { Lane, LanePlace } from '../../sql/dialect.ts';

/** A lane with due or coming jobs, as the look found it, and what is said of its queue. */
export interface SeenLane extends Lane {
  /** Where its first job stands. */
  readonly first: LanePlace;
  /** Whether its first job is due and can't be started. */
  readonly isBlocked: boolean;
  readonly isPaused: boolean;
  readonly maxRunning: number | null;
  /** What its queue runs; counted only under a cap. */
  readonly running: number;
}

export function toLane(row: Row): SeenLane {
  const [nextRunAt, createdAt, blocked] = (row.first_place as string).split(' ');

  return {
    queue: row.queue as string,
    name: row.name as string,
    version: row.version as string,
    priority: Number(row.priority),
    first: { nextRunAt: Number(nextRunAt), createdAt: Number(createdAt) },
    isBlocked: blocked !== undefined,
    isPaused: Boolean(row.paused),
    isCapped: row.max_running !== null,
    maxRunning: row.max_running === null ? null : Number(row.max_running),
    running: Number(row.running),
  };
}

export function bareLane({ queue, name, version, priority, isCapped }: Lane): Lane {
  return { queue, name, version, priority, isCapped };
}

export function hasRoom({ maxRunning, running }: SeenLane): boolean {
  return maxRunning === null || running < maxRunning;
}

/** By their first jobs: highest priority, longest due, oldest. */
export function byFirstJob(a: SeenLane, b: SeenLane): number {
  return b.priority - a.priority || a.first.nextRunAt - b.first.nextRunAt || a.first.createdAt - b.first.createdAt;
}

export function earliest(lanes: readonly SeenLane[]): Micros | null {
  return lanes.reduce<Micros | null>(
    (soonest, { first }) => (soonest === null || first.nextRunAt < soonest ? first.nextRunAt : soonest),
    null,
  );
}

/** Lanes that are claimed from together; the queue is null where they have no cap. */
export interface LaneGroup {
  readonly queue: string | null;
  readonly lanes: readonly Lane[];
}

/** Of lanes in claim order: the uncapped ones of one priority together, and those of each capped queue. */
export function groupsByUrgency(due: readonly Lane[]): LaneGroup[] {
  const groups = new Map<string, LaneGroup>();
  for (const lane of due) {
    const queue = lane.isCapped ? lane.queue : null;
    const key = JSON.stringify([lane.priority, queue]);
    groups.set(key, { queue, lanes: [...(groups.get(key)?.lanes ?? []), lane] });
  }

  return [...groups.values()];
}
