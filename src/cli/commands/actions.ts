import type { Control, JobSnapshot, Jobs, JobsEvent, RecurringControl, RunAgainResult } from '../../index.ts';

/** The part of `Jobs` that changes things. It has no reads, so that a command can print only what `shownTo()` masked. */
export interface Actions {
  readonly admin: Pick<Jobs['admin'], 'cancelAll'>;
  readonly deadLetters: Pick<Jobs['deadLetters'], 'retry' | 'resurrect' | 'purge'>;
  readonly queues: Pick<Jobs['queues'], 'pause' | 'resume' | 'limit'>;
  readonly limits: Pick<Jobs['limits'], 'pause' | 'resume' | 'set'>;
  /** Only the events' names are readable. */
  readonly events: { subscribe(listener: (event: Pick<JobsEvent, 'event'>) => void): () => void };
  scope(scope: string): ScopedActions;
}

type JobAction =
  | 'retry'
  | 'resurrect'
  | 'cancel'
  | 'cancelWorkflow'
  | 'markSucceeded'
  | 'purge'
  | 'runNow'
  | 'reschedule'
  | 'sendSignal';

export interface ScopedActions extends Pick<Control, JobAction> {
  readonly recurring: Pick<RecurringControl, 'pause' | 'resume' | 'remove'> & {
    runNow(...args: Parameters<RecurringControl['runNow']>): Promise<JobRef | null>;
  };
  /** For an action that checks its own outcome. */
  get(id: string): Promise<JobRef | null>;
  runAgain(...args: Parameters<Control['runAgain']>): Promise<CopyResult>;
}

export type JobRef = Pick<JobSnapshot, 'scope' | 'id' | 'state'>;

export type CopyResult = WithRefs<RunAgainResult>;

type WithRefs<Result> = { readonly [Key in keyof Result]: Result[Key] extends JobSnapshot ? JobRef : Result[Key] };
