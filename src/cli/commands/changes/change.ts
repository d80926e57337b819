import type { BulkAnswer, BulkOptions, JobFilter, Jobs, JobState, ScopedJobs } from '../../../index.ts';
import type { Given, Options } from '../../options/option.ts';
import type { Reach } from '../../guard/confirm.ts';

/** An operator action on jobs, which are selected by id or by a filter. */
export interface Change {
  readonly name: string;
  readonly summary: string;
  readonly options: Options;
  readonly examples: readonly string[];
  /** Whether the action deletes the jobs. @default false */
  readonly deletes?: boolean;
  /** The states of the jobs that it can change. */
  readonly states: readonly JobState[];
  /** The subset of `states` that is used without `--state`. @default all */
  readonly usualStates?: readonly JobState[];
  /** The phrase for the preview, such as `would be retried`. */
  readonly would: string;
  /** Changes one job, and returns a key of `answers`. */
  readonly one: (jobs: ScopedJobs<never>, id: string, how: How) => Promise<string>;
  /** The message that follows the job's id, by result. Messages that start with `✓` mean success. */
  readonly answers: Readonly<Record<string, string>>;
  /** Changes all matching jobs. */
  readonly many: (jobs: Jobs, filter: JobFilter, options: BulkOptions, given: Given) => Promise<BulkAnswer>;
  /** The phrase for the summary, such as `queued`. */
  readonly done: string;
  /** The phrase for matching jobs that are skipped. @default nothing is printed */
  readonly others?: string;
}

export interface How {
  readonly actor: string;
  readonly given: Given;
}

export function reachOf({ deletes = false }: Change, many: boolean): Reach {
  return deletes ? 'delete' : many ? 'many' : 'one';
}
