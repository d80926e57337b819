import { earliestInstant, latestInstant, microsOf } from '../basics/clock.ts';
import { suspicions, type DueLane, type NotifiedLane, type Suspicion } from '../contracts/claims.ts';
import type { FailureReason } from '../job/states.ts';
import type { JobSnapshot } from '../job/snapshot.ts';

/** Groups new queued jobs by lane (queue, name, version and priority). */
export function dueLanesOf(
  jobs: ReadonlyArray<Pick<JobSnapshot, (keyof DueLane & keyof JobSnapshot) | 'state' | 'nextRunAt'>>,
): NotifiedLane[] {
  const runs: Array<{ -readonly [Field in keyof NotifiedLane]-?: NotifiedLane[Field] }> = [];

  // Neighbours in a bulk insert mostly share their lane, and counting them in place is much cheaper than merging.
  for (const job of jobs.filter(({ state }) => state === 'queued')) {
    const { queue, name, version, priority } = job;
    const dueAt = microsOf(job.nextRunAt);
    const run = runs.at(-1);
    if (run?.queue === queue && run.name === name && run.version === version && run.priority === priority) {
      run.count++;
      run.since = Math.min(run.since, dueAt);
      run.until = Math.max(run.until, dueAt);
    } else {
      runs.push({ queue, name, version, priority, count: 1, since: dueAt, until: dueAt });
    }
  }

  return mergedLanes(runs);
}

/** The lanes for queued jobs whose due times are unknown. They span all time, so idle executors that serve them poll. */
export function lanesToPollFor(
  jobs: ReadonlyArray<Pick<DueLane, 'queue' | 'name' | 'version'> & { readonly priority: unknown }>,
): NotifiedLane[] {
  const unknown = { count: 1, since: earliestInstant, until: latestInstant };
  return mergedLanes(
    jobs.map(({ queue, name, version, priority }) => ({
      queue,
      name,
      version,
      priority: Number(priority),
      ...unknown,
    })),
  );
}

/** Merges entries of the same lane: it sums their counts and spans their due times. */
export function mergedLanes(lanes: readonly NotifiedLane[]): NotifiedLane[] {
  if (lanes.length < 2) {
    return [...lanes];
  }

  const merged = new Map<string, NotifiedLane>();

  for (const lane of lanes) {
    const key = JSON.stringify([lane.queue, lane.name, lane.version, lane.priority]);
    const before = merged.get(key);
    merged.set(key, before === undefined ? lane : sumOf(before, lane));
  }

  return [...merged.values()];
}

function sumOf({ since, until, ...lane }: NotifiedLane, other: NotifiedLane): NotifiedLane {
  return {
    ...lane,
    count: lane.count + other.count,
    ...(since !== undefined && other.since !== undefined && { since: Math.min(since, other.since) }),
    ...(until !== undefined && other.until !== undefined && { until: Math.max(until, other.until) }),
  };
}

/** The counters from which `suspicionOf()` ranks how likely a job's next attempt is to crash the process. */
export interface CrashHistory {
  readonly isAfterCrash: boolean;
  readonly attemptCount: number;
  readonly attemptLimit: number;
  readonly maxAttempts: number;
  readonly failureCount: number;
}

/** Whether this failure reason means that the attempt's executor died: its lease expired, or its process restarted. */
export function isCrash(reason: FailureReason | null): boolean {
  return reason === 'lease_lapsed' || reason === 'instance_restart';
}

export function suspicionOf(job: CrashHistory): Suspicion {
  if (!job.isAfterCrash) {
    return 'none';
  }
  if (job.attemptCount + 1 >= job.attemptLimit) {
    return 'last_start';
  }

  return interruptionsOf(job) > 1 ? 'crashed_again' : 'crashed_once';
}

/**
 * Counts interrupted attempts: those that neither failed nor were refunded. A snooze (`SnoozeError`) and an operator's
 * `resurrect()` refund attempts by raising `attemptLimit`.
 */
export function interruptionsOf({ attemptCount, attemptLimit, maxAttempts, failureCount }: CrashHistory): number {
  return attemptCount - (attemptLimit - maxAttempts) - failureCount;
}

export function isAtMost(suspicion: Suspicion, max: Suspicion): boolean {
  return suspicions.indexOf(suspicion) <= suspicions.indexOf(max);
}
