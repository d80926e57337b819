import type { Backlog, Lane } from '../../core/contracts/job-queries.ts';
import type { QueueSettings } from '../../core/contracts/queue-store.ts';

/** How far a queue is behind. */
export interface QueueLag {
  readonly queue: string;
  /** The number of due jobs; a lower bound if `isMore` is true. */
  readonly due: number;
  /** True if counting stopped early because there are thousands of jobs. Otherwise absent, and `due` is exact. */
  readonly isMore?: boolean;
  /**
   * How long the oldest due job has been due, in milliseconds. Jobs scheduled for later don't count, nor does the time
   * for which the limits of a key hold a job back.
   */
  readonly lagMs: number;
  readonly isPaused: boolean;
  readonly maxRunning: number | null;
}

/** Sums the due jobs of lanes (one lane for each queue and definition) by queue, which saves a second query. */
export function backlogOf(lanes: readonly Lane[], nowMs: number): Backlog[] {
  const byQueue = new Map<string, Backlog>();
  for (const { queue, due, hasMoreDue, firstDueAt } of lanes.filter(lane => lane.due > 0)) {
    const sum = byQueue.get(queue) ?? { queue, due: 0, lag: 0, isMore: false };
    const lag = Math.max(sum.lag, (nowMs - firstDueAt.getTime()) * 1000);
    byQueue.set(queue, { queue, due: sum.due + due, lag, isMore: sum.isMore === true || hasMoreDue });
  }

  return [...byQueue.values()];
}

export function lagOf(backlog: readonly Backlog[], settings: readonly QueueSettings[]): QueueLag[] {
  return backlog
    .map(({ queue, due, lag, isMore }) => {
      const own = settings.find(({ name }) => name === queue);
      return {
        queue,
        due,
        ...(isMore && { isMore }),
        lagMs: Math.floor(lag / 1000),
        isPaused: own?.isPaused ?? false,
        maxRunning: own?.maxRunning ?? null,
      };
    })
    .sort((a, b) => b.lagMs - a.lagMs);
}
