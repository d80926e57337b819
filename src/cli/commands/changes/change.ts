import type { BulkAnswer, BulkOptions, JobFilter, Jobs, JobState, ScopedJobs } from '../../../index.ts';
import type { Given, Options } from '../../options/option.ts';
import type { Reach } from '../../guard/confirm.ts';

/** Something that operators do to jobs: to some by their ids, or to all that match a filter. */
export interface Change {
  readonly name: string;
  readonly summary: string;
  readonly options: Options;
  readonly examples: readonly string[];
  /** Whether the jobs are gone afterwards. @default false */
  readonly deletes?: boolean;
  /** Which jobs it can change. */
  readonly states: readonly JobState[];
  /** Of these, those that are meant where no state is named. @default all */
  readonly usualStates?: readonly JobState[];
  /** `would be retried` */
  readonly would: string;
  /** Does it to one job. */
  readonly one: (jobs: ScopedJobs<never>, id: string, how: How) => Promise<string>;
  /** What became of one job, as one says it after the id. Those that begin with `✓` went well. */
  readonly answers: Readonly<Record<string, string>>;
  /** Does it to all that match. */
  readonly many: (jobs: Jobs, filter: JobFilter, options: BulkOptions, given: Given) => Promise<BulkAnswer>;
  /** `queued` */
  readonly done: string;
  /** What is said of jobs that match and are passed over. @default nothing */
  readonly others?: string;
}

export interface How {
  readonly actor: string;
  readonly given: Given;
}

export function reachOf({ deletes = false }: Change, many: boolean): Reach {
  return deletes ? 'delete' : many ? 'many' : 'one';
}
