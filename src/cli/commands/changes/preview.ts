import type { JobFilter } from '../../../index.ts';
import type { Call } from '../command.ts';
import type { Change } from './change.ts';
import { untilStopped } from './until-stopped.ts';

/** The preview examines this many jobs individually. Beyond that, it only counts them. */
const mostExamined = 1000;

export interface Preview {
  /** How many jobs would be changed. */
  readonly count: number;
  /** Whether there are more than were counted. */
  readonly isMore: boolean;
  /** How many matching jobs would be skipped. */
  readonly others: number;
  /** How many of the newest jobs were examined to count `others`; null if all were. */
  readonly examined: number | null;
}

/** Counts the jobs that would be changed. It takes as long for a million jobs as for a thousand. */
export async function previewOf(
  { jobs, given }: Call,
  change: Change,
  filter: JobFilter,
  limit: number,
): Promise<Preview> {
  const { answer, isStopped } = await untilStopped(
    onProgress => change.many(jobs, filter, { limit: 'all', preview: true, onProgress }, given),
    ({ matched }) => matched >= mostExamined,
  );
  const others = answer.matched - answer.affected;
  const { count, isMore } = isStopped ? await jobs.admin.count(filter) : { count: answer.affected, isMore: false };

  const examined = isStopped ? answer.matched : null;

  return { count: Math.min(count, limit), isMore: isMore && count < limit, others, examined };
}
