import type { BulkAnswer, BulkOptions, JobKey, Jobs, JobState, ScopedJobs } from '../../../index.ts';
import type { OptionValues, Options } from '../../options/option.ts';
import type { Impact } from '../confirm.ts';
import type { Selection } from '../failure-group.ts';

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
  readonly defaultStates?: readonly JobState[];
  /** Follows the job count in the line that is printed before confirmation, such as `would be retried`. */
  readonly previewText: string;
  /** Changes one job, and returns a key of `resultTexts`. */
  readonly changeOne: (jobs: ScopedJobs<never>, id: string, context: ChangeContext) => Promise<string>;
  /** The message that follows the job's id, by result. Messages that start with `✓` mean success. */
  readonly resultTexts: Readonly<Record<string, string>>;
  /** A line to print after a job was changed by id, such as a command to run next; null for none. */
  readonly adviceFor?: (jobs: Jobs, key: JobKey) => Promise<string | null>;
  /** Changes all matching jobs. */
  readonly changeMany: (
    jobs: Jobs,
    filter: Selection,
    options: BulkOptions,
    values: OptionValues,
  ) => Promise<BulkAnswer>;
  /** Follows the number of changed jobs in the last line of output, such as `queued`. */
  readonly doneText: string;
  /** Follows the number of matching jobs that can't be changed, in the preview. @default nothing is printed */
  readonly skippedText?: string;
}

export interface ChangeContext {
  readonly actor: string;
  readonly values: OptionValues;
}

export function impactOf({ deletes = false }: Pick<Change, 'deletes'>, isMany: boolean): Impact {
  return deletes ? 'delete' : isMany ? 'many' : 'one';
}
