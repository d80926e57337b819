import type { ExecutorSnapshot, Lane } from '../../core/contracts/job-queries.ts';
import type { Store } from '../../core/contracts/store.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { serves } from '../../core/monitoring/unserved-jobs.ts';
import { maxCounted, type Problem } from './problems.ts';
import type { QueueLag } from './queue-lag.ts';

export interface StallFacts {
  readonly nowMs: number;
  readonly executors: readonly ExecutorSnapshot[];
  /** The lanes, without the time for which a key's limits hold jobs back. */
  readonly startable: readonly Lane[];
  readonly lag: readonly QueueLag[];
  /**
   * The jobs that finished last. They show that an executor isn't idle, and are read only if a lane (the queued jobs of
   * one queue and definition) would otherwise count as stalled.
   */
  readonly justFinished: readonly JobSnapshot[];
}

const stalledAfterMs = 300_000;
/**
 * A working executor often runs nothing between two claims, so it is idle only if no job has finished for this long.
 */
const idleAfterMs = 60_000;

/**
 * Reports queues whose jobs are long overdue although their executors are idle. This reveals executors that can't
 * report their own failure: a killed one without a lease, or one that runs an earlier release of this library.
 */
export function stalledQueues(
  facts: StallFacts,
  { maxLagMsOf }: { readonly maxLagMsOf: (queue: string) => number | null },
): Problem[] {
  const { lag, startable, executors, justFinished } = facts;
  const queues = new Set(startable.filter(lane => isStalled(lane, facts)).map(({ queue }) => queue));
  // A queue at its concurrency limit isn't stalled, and the jobs that fill the limit may run on any executor.
  const mayBeAtLimit = ({ maxRunning }: QueueLag) => maxRunning !== null && !areIdle(executors, justFinished);

  return lag
    .filter(each => queues.has(each.queue) && !each.isPaused && !mayBeAtLimit(each) && maxLagMsOf(each.queue) === null)
    .map(({ queue, lagMs }) => ({ code: 'queue_stalled', queue, lagMs, affectsHealth: true }));
}

export function isStalled(lane: Lane, facts: Pick<StallFacts, 'executors' | 'justFinished' | 'nowMs'>): boolean {
  if (facts.nowMs - lane.firstDueAt.getTime() <= stalledAfterMs) {
    return false;
  }

  const candidates = facts.executors.filter(executor => serves(executor, lane));
  return candidates.length > 0 && areIdle(candidates, facts.justFinished);
}

function areIdle(executors: readonly ExecutorSnapshot[], justFinished: readonly JobSnapshot[]): boolean {
  return executors.every(executor => executor.running === 0 && !justFinished.some(job => serves(executor, job)));
}

export async function justFinishedIn(jobs: Store, nowMs: number): Promise<readonly JobSnapshot[]> {
  const filter = { states: ['succeeded', 'failed'], finishedFrom: new Date(nowMs - idleAfterMs) } as const;
  const found = await jobs.search(filter, { order: 'ended', after: null, limit: maxCounted, examine: null });

  return found.jobs;
}
