import { microsOfMs, type Micros } from '../../core/basics/clock.ts';
import type { RetentionException } from '../../core/contracts/store.ts';

/** A full scan finds the jobs that were locked or still needed when their retention ended. */
const fullScanEveryMs = 86_400_000;
/** A serverless run may end before its full scan, so a new process begins with the jobs that have just expired. */
const lookBackMs = 3_600_000;

/** The part of the index `durable_job_finished` that is left to read. Its reader advances `from`. */
export interface PruneRange {
  from: Micros;
  before: Micros;
}

interface Progress {
  readonly began: Micros;
  readonly fullScan: PruneRange;
  /** One for each cutoff. */
  readonly recent: readonly PruneRange[];
}

/**
 * Remembers how far pruning has read, for states whose definitions differ in their retention. No index has the name, so
 * a scan passes all jobs that stay longer. One scan a day does that for all periods together. Apart from it, each period
 * reads only the jobs that have reached its age since the last call.
 */
export class PruneRanges {
  readonly #progress = new Map<string, Progress>();

  /**
   * @param exceptions those of one state
   * @param otherwise the cutoff of that state's other jobs
   */
  unread(exceptions: readonly RetentionException[], otherwise: Micros | null, now: Micros): PruneRange[] {
    for (const [key, { began }] of this.#progress) {
      if (Math.abs(now - began) >= microsOfMs(fullScanEveryMs)) this.#progress.delete(key);
    }

    const cutoffs = [otherwise, ...exceptions.map(({ before }) => before)].map(before => before ?? 0);
    const key = JSON.stringify(exceptions.map(({ state, names, from }) => [state, names, from]));
    const progress = this.#progress.get(key) ?? {
      began: now,
      fullScan: { from: 0, before: Math.max(...cutoffs) },
      recent: cutoffs.map(before => ({ from: Math.max(0, before - microsOfMs(lookBackMs)), before })),
    };
    this.#progress.set(key, progress);
    progress.recent.forEach((range, index) => (range.before = cutoffs[index]!));

    return [...progress.recent, progress.fullScan].filter(({ from, before }) => from < before);
  }
}
