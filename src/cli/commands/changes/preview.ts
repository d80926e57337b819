import type { Invocation } from '../command.ts';
import type { Selection } from '../failure-group.ts';
import type { Change } from './change.ts';
import { runUntilStopped } from './run-until-stopped.ts';

/** The dry run of the change stops after this many jobs. Beyond that, the preview only counts the matching jobs. */
const maxExamined = 1000;

export interface Preview {
  /** How many jobs would be changed. */
  readonly count: number;
  /** Whether there are more than were counted. */
  readonly isMore: boolean;
  /** How many matching jobs would be skipped. */
  readonly skipped: number;
  /** How many of the newest jobs were examined to count `skipped`; null if all were. */
  readonly examined: number | null;
}

/** Counts the jobs that would be changed. Its cost is bounded: `admin.count()` stops at 10,000 jobs. */
export async function previewOf(
  { jobs, values }: Invocation,
  change: Change,
  filter: Selection,
  limit: number,
): Promise<Preview> {
  const { result, isStopped } = await runUntilStopped(
    onProgress => change.changeMany(jobs, filter, { limit: 'all', preview: true, onProgress }, values),
    ({ matched }) => matched >= maxExamined,
  );
  const skipped = result.matched - result.affected;
  // The database can't count a group.
  const { count, isMore } =
    isStopped && filter.group === undefined
      ? await jobs.admin.count(filter)
      : { count: isStopped ? result.matched : result.affected, isMore: isStopped };

  const examined = isStopped ? result.matched : null;

  return { count: Math.min(count, limit), isMore: isMore && count < limit, skipped, examined };
}
