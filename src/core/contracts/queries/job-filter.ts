import type { FailureReason } from '../../job/failure-reason.ts';
import type { JobState } from '../../job/states.ts';

/** Selects jobs. All conditions must hold; an array matches any of its values. */
export interface JobFilter {
  /** Omit it to select all scopes. */
  readonly scope?: string;
  readonly states?: readonly JobState[];
  readonly queues?: readonly string[];
  readonly names?: readonly string[];
  readonly reasons?: readonly FailureReason[];
  readonly recurringId?: string;
  /** The id of a job: selects the members of all its batches (`job.stageBatch()`). */
  readonly batchOf?: string;
  /** Created at or after this time. */
  readonly createdFrom?: Date;
  /** Created before this time. */
  readonly createdBefore?: Date;
  /** Finished at or after this time. */
  readonly finishedFrom?: Date;
  /** Finished before this time. */
  readonly finishedBefore?: Date;
  /** Due after this time, by `nextRunAt`. */
  readonly dueAfter?: Date;
  /** Whether `failureCount` is above 0. Among queued jobs, true selects the retries. */
  readonly hasFailed?: boolean;
  /** Up to 1,000 ids. */
  readonly ids?: readonly string[];
  /** A prefix of the id. */
  readonly idPrefix?: string;
  /** Matches jobs whose metadata contains all of these keys with exactly these values. */
  readonly metadata?: Readonly<Record<string, string>>;
  /** A substring to search for, ignoring case and without wildcards. Up to 1,000 characters. */
  readonly text?: string;
  /** The fields in which to search for `text`. @default all, including the payload */
  readonly textIn?: readonly SearchedText[];
}

/** The conditions that make a job listing call the store's `search()`, a bounded scan, instead of its `list()`. */
export const searchConditions = ['ids', 'idPrefix', 'metadata', 'text', 'textIn'] as const satisfies ReadonlyArray<
  keyof JobFilter
>;

/** The fields that `text` can search. `error` is the last error; `payload` is the JSON that the job runs with. */
export const searchedTexts = ['id', 'uniqueKey', 'metadata', 'error', 'payload'] as const;

/** A part of a job that the `text` filter can search. */
export type SearchedText = (typeof searchedTexts)[number];
