import type { OnInterrupt } from './states.ts';

/** The options that are stored with every job: the submission's values, or else those of its definition. */
export interface StoredOptions {
  readonly queue: string;
  readonly priority: number;
  readonly maxAttempts: number;
  readonly onInterrupt: OnInterrupt;
}

/** Copies the stored options, and no other fields, from a submission, a template or a definition's defaults. */
export function storedOptionsOf({ queue, priority, maxAttempts, onInterrupt }: StoredOptions): StoredOptions {
  return { queue, priority, maxAttempts, onInterrupt };
}

/**
 * Marks a job definition that omits `onInterrupt`. Its jobs are stored with `'hold'`, like those of one that asks for
 * it. Shared by ESM and CommonJS.
 */
export const holdsByDefault = Symbol.for('mikro-orm-jobs.definition.holdsByDefault');

/** Marks a workflow that omits `onInterrupt`, and so hasn't declared its `job.once()` callbacks safe to repeat. */
export const requeuesByDefault = Symbol.for('mikro-orm-jobs.definition.requeuesByDefault');

/** The options whose stored value doesn't show whether it is the submission's own or its definition's. */
export const definedOptions = ['queue', 'priority', 'maxAttempts', 'onInterrupt', 'keep', 'subject'] as const;
/** A schedule treats these as passed if its definition can't compute them again. */
export const keyFields = ['limitKey', 'failureLimitKey'] as const;
export const followedOptions = [...definedOptions, ...keyFields] as const;
export type DefinedOption = (typeof followedOptions)[number];
