import type { StageResult } from '../job/snapshot.ts';
import type { Submission } from '../job/submission.ts';
import type { StoresSteps } from './step-store.ts';

/** What the built-in environments add to `ExecutorEnvironment` for handlers with steps. */
export interface StepEnvironment<Em> {
  /** Whether handlers run inside a test's transaction, where a failed statement can't be repeated. @default false */
  readonly isInTransaction?: boolean;
  /** Whether a step's transaction holds the connection that all other steps need. @default false */
  readonly hasOneConnection?: boolean;
  /** In a test's transaction: protects the handler's writes so far, as the commit of a checkpoint would. */
  keepWrites?(): Promise<void>;
  /** Like `ExecutorEnvironment.transactional`, with `checkpoint` in place of `settle`. */
  stepTransaction<T>(em: Em, transaction: StepTransaction<Em, T>): Promise<T>;
  /** Whether calls on `given` use the EntityManager `transaction`, directly or through the current context. */
  resolvesTo(given: Em, transaction: Em): boolean;
}

export interface StepTransaction<Em, T> {
  readonly name: string;
  /** Whether it is one of any number of pages, whose entities must not stay in memory. */
  readonly isPage: boolean;
  /** Whether a `job.step()` is running, which may be using the handler's EntityManager. */
  readonly hasParallelStep: () => boolean;
  /** Aborted when the transaction will not commit. */
  readonly signal: AbortSignal;
  readonly work: (em: Em) => Promise<T>;
  readonly checkpoint: (store: StoresSteps, result: T) => Promise<void>;
}

/** `jobs.stage()` for an array. */
export type Stage = (em: unknown, submissions: readonly Submission[]) => Promise<StageResult[]>;

export function runsSteps(environment: object): environment is StepEnvironment<unknown> {
  return 'stepTransaction' in environment;
}
